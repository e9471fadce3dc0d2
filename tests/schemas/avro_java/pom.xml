<?xml version="1.0" encoding="UTF-8"?>
<!-- The class path of Oracle.java: Apache Avro in the version of Confluent's registry. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>thalweg</groupId>
  <artifactId>avro-oracle</artifactId>
  <version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.avro</groupId><artifactId>avro</artifactId><version>1.12.2</version></dependency>
  </dependencies>
</project>
