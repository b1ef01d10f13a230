<?xml version="1.0" encoding="UTF-8"?>
<!-- Fetches the compiler for the docs' Kotlin examples, in the SDK's version. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>

  <parent>
    <groupId>io.quorate</groupId>
    <artifactId>quorate-parent</artifactId>
    <version>0.6.0</version>
    <relativePath>../../bindings/jvm</relativePath>
  </parent>

  <artifactId>quorate-docs</artifactId>

  <dependencies>
    <dependency>
      <groupId>org.jetbrains.kotlin</groupId>
      <artifactId>kotlin-compiler-embeddable</artifactId>
      <version>${kotlin.version}</version>
    </dependency>
  </dependencies>
</project>
