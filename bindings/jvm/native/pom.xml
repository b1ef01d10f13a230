<?xml version="1.0" encoding="UTF-8"?>
<!-- Compiles the Kotlin that UniFFI generates (`make jvm-native`). This artifact is not distributed:
     the SDK's jar contains its classes. -->
<project xmlns="http://maven.apache.org/POM/4.0.0"
         xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>

  <parent>
    <groupId>io.quorate</groupId>
    <artifactId>quorate-parent</artifactId>
    <version>0.6.0</version>
  </parent>

  <artifactId>quorate-native</artifactId>
  <name>Quorate's generated interface</name>

  <properties>
    <maven.test.skip>true</maven.test.skip>
    <maven.install.skip>true</maven.install.skip>
    <maven.deploy.skip>true</maven.deploy.skip>
  </properties>

  <dependencies>
    <dependency>
      <groupId>org.jetbrains.kotlin</groupId>
      <artifactId>kotlin-stdlib</artifactId>
      <version>${kotlin-stdlib.version}</version>
    </dependency>
    <dependency>
      <groupId>net.java.dev.jna</groupId>
      <artifactId>jna</artifactId>
      <version>${jna.version}</version>
    </dependency>
  </dependencies>

  <build>
    <plugins>
      <plugin>
        <groupId>org.jetbrains.kotlin</groupId>
        <artifactId>kotlin-maven-plugin</artifactId>
        <version>${kotlin.version}</version>
        <executions>
          <execution>
            <goals>
              <goal>compile</goal>
            </goals>
          </execution>
        </executions>
        <configuration>
          <sourceDirs>
            <sourceDir>${project.build.directory}/generated</sourceDir>
          </sourceDirs>
          <jvmTarget>${maven.compiler.release}</jvmTarget>
          <!-- An application's build may select an older Kotlin. -->
          <apiVersion>2.2</apiVersion>
          <languageVersion>2.2</languageVersion>
          <nowarn>true</nowarn>
          <useDaemon>false</useDaemon>
        </configuration>
      </plugin>
    </plugins>
  </build>
</project>
