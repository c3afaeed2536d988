<?xml version="1.0" encoding="UTF-8"?>
<!-- One Maven run copies every classpath: mvn dependency:copy-dependencies -Dcache=DIR. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>klamm.conformance</groupId>
  <artifactId>clients</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <modules>
    <module>kafka</module>
    <module>tools</module>
    <module>java-new</module>
    <module>java-old</module>
    <module>connect</module>
    <module>streams</module>
  </modules>
  <build>
    <plugins>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-dependency-plugin</artifactId>
        <version>3.11.0</version>
        <configuration>
          <outputDirectory>${cache}/${project.artifactId}</outputDirectory>
          <includeScope>runtime</includeScope>
        </configuration>
      </plugin>
    </plugins>
  </build>
</project>
