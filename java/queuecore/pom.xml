<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>org.queuecore</groupId>
    <artifactId>queuecore-parent</artifactId>
    <version>0.4.0</version>
  </parent>
  <artifactId>queuecore</artifactId>
  <name>queuecore</name>
  <description>A memory tracker for message brokers: memory limits and backpressure without lock contention</description>

  <properties>
    <maven.compiler.release>${shipped.release}</maven.compiler.release>
    <maven.compiler.testRelease>${shipped.testRelease}</maven.compiler.testRelease>
    <!-- For the JVM of the tests. java/test-virtual-threads.sh sets it. -->
    <jvm.options />
  </properties>

  <dependencies>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter</artifactId>
      <scope>test</scope>
    </dependency>
  </dependencies>

  <build>
    <resources>
      <resource>
        <directory>${native.dir}</directory>
        <targetPath>native</targetPath>
      </resource>
      <resource>
        <directory>${native.dir}/../notices</directory>
        <targetPath>META-INF</targetPath>
      </resource>
    </resources>
    <plugins>
      <plugin>
        <artifactId>maven-surefire-plugin</artifactId>
        <configuration>
          <argLine>-Xcheck:jni ${jvm.options}</argLine>
        </configuration>
      </plugin>
    </plugins>
  </build>
</project>
