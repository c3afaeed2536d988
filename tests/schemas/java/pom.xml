<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>klamm</groupId>
  <artifactId>schema-judges</artifactId>
  <version>1</version>
  <build>
    <directory>${cache}</directory>
  </build>
  <dependencies>
    <!-- 1.12.2 refuses {"type": "NAME"}. Registries have such schemas, so Klamm must go on reading them. -->
    <dependency>
      <groupId>org.apache.avro</groupId>
      <artifactId>avro</artifactId>
      <version>1.12.1</version>
    </dependency>
    <!-- The parser with which Confluent's Java client reads the Protobuf texts of a registry. -->
    <dependency>
      <groupId>com.squareup.wire</groupId>
      <artifactId>wire-schema-jvm</artifactId>
      <version>7.2.2</version>
    </dependency>
  </dependencies>
</project>
