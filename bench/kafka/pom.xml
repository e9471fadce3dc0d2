<?xml version="1.0" encoding="UTF-8"?>
<!-- Apache Kafka's published jars for `thalweg-bench compare`: the broker and its command line tools. Builds nothing. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>thalweg.bench</groupId>
  <artifactId>apache-kafka</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <properties>
    <kafka.version>4.4.0</kafka.version>
    <!-- Log4j's parts must have one version, and Kafka brings the others. -->
    <log4j.version>2.25.5</log4j.version>
  </properties>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>${kafka.version}</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-tools</artifactId><version>${kafka.version}</version></dependency>
    <dependency><groupId>org.apache.logging.log4j</groupId><artifactId>log4j-slf4j-impl</artifactId><version>${log4j.version}</version></dependency>
    <dependency><groupId>org.apache.logging.log4j</groupId><artifactId>log4j-1.2-api</artifactId><version>${log4j.version}</version></dependency>
  </dependencies>
</project>
