<?xml version="1.0" encoding="UTF-8"?>
<!-- Only resolves jetcd and its dependencies; actors.mk compiles Actor.java with javac. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>rusd.test</groupId>
  <artifactId>actor</artifactId>
  <version>0</version>
  <packaging>pom</packaging>
  <prerequisites>
    <maven>3.10</maven>
  </prerequisites>
  <dependencyManagement>
    <dependencies>
      <!-- The latest patch release of the series that jetcd uses. -->
      <dependency>
        <groupId>io.vertx</groupId>
        <artifactId>vertx-grpc</artifactId>
        <version>4.5.38</version>
      </dependency>
      <!-- Maven would otherwise mix gRPC's Netty 4.2 with Vert.x's 4.1. -->
      <dependency>
        <groupId>io.netty</groupId>
        <artifactId>netty-bom</artifactId>
        <version>4.2.16.Final</version>
        <type>pom</type>
        <scope>import</scope>
      </dependency>
    </dependencies>
  </dependencyManagement>
  <dependencies>
    <dependency>
      <groupId>io.etcd</groupId>
      <artifactId>jetcd-core</artifactId>
      <version>0.8.8</version>
    </dependency>
  </dependencies>
  <build>
    <plugins>
      <plugin>
        <artifactId>maven-dependency-plugin</artifactId>
        <version>3.11.0</version>
      </plugin>
    </plugins>
  </build>
</project>
