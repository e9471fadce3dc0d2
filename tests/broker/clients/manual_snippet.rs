use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::producer::{FutureProducer, FutureRecord};
use rdkafka::{ClientConfig, Message};

pub async fn hello(brokers: &str) -> Result<String, Box<dyn std::error::Error>> {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", brokers);

    let producer: FutureProducer = config.clone().set("enable.idempotence", "true").create()?;
    let record = FutureRecord::to("hello-rust").key("ada").payload("hello");
    producer.send_result(record).map_err(|(error, _)| error)?.await?.map_err(|(error, _)| error)?;

    let consumer: BaseConsumer = config.set("group.id", "hello-rust").set("auto.offset.reset", "earliest").create()?;
    consumer.subscribe(&["hello-rust"])?;
    let message = (0..60).find_map(|_| consumer.poll(std::time::Duration::from_secs(1))).ok_or("no record")??;
    Ok(String::from_utf8_lossy(message.payload().unwrap_or_default()).into_owned())
}
