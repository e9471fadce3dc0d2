<?xml version="1.0" encoding="UTF-8"?>
<!-- The published jars of an Apache Kafka broker, for run.sh. Builds nothing. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>thalweg.tools</groupId>
  <artifactId>apache-kafka</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>${kafka.version}</version></dependency>
  </dependencies>
</project>
