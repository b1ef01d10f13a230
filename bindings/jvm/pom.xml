<?xml version="1.0" encoding="UTF-8"?>
<!-- The versions and build settings that the JVM modules share. Build with `make jvm`, which
     compiles the native library and generates its Kotlin interface first. -->
<project xmlns="http://maven.apache.org/POM/4.0.0"
         xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>

  <groupId>io.quorate</groupId>
  <artifactId>quorate-parent</artifactId>
  <version>0.6.0</version>
  <packaging>pom</packaging>
  <name>Quorate for the JVM</name>

  <licenses>
    <license>
      <name>Apache-2.0</name>
      <url>https://www.apache.org/licenses/LICENSE-2.0</url>
    </license>
  </licenses>

  <modules>
    <module>native</module>
    <module>junit</module>
    <module>sdk</module>
    <module>grpc</module>
    <module>spring</module>
  </modules>

  <properties>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <project.build.outputTimestamp>1980-02-01T00:00:00Z</project.build.outputTimestamp>
    <maven.compiler.release>17</maven.compiler.release>
    <kotlin.version>2.4.21</kotlin.version>
    <!-- Of the oldest supported Kotlin, whose compiler cannot read a much newer library. -->
    <kotlin-stdlib.version>2.2.21</kotlin-stdlib.version>
    <coroutines.version>1.11.0</coroutines.version>
    <jna.version>5.19.1</jna.version>
    <slf4j.version>2.0.17</slf4j.version>
    <opentelemetry.version>1.68.0</opentelemetry.version>
    <junit.version>6.1.3</junit.version>
    <!-- The programs that the tests use. -->
    <quorate.server>${project.basedir}/../../../target/debug/quorate</quorate.server>
    <quorate.library>${project.basedir}/../../../target/debug/libquorate_jvm.so</quorate.library>
  </properties>

  <dependencies>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter</artifactId>
      <version>${junit.version}</version>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-simple</artifactId>
      <version>${slf4j.version}</version>
      <scope>test</scope>
    </dependency>
  </dependencies>

  <profiles>
    <profile>
      <id>boot3</id>
      <modules>
        <module>spring-boot3</module>
      </modules>
    </profile>
  </profiles>

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-resources-plugin</artifactId>
        <version>3.3.1</version>
      </plugin>
      <plugin>
        <artifactId>maven-compiler-plugin</artifactId>
        <version>3.14.1</version>
        <configuration>
          <parameters>true</parameters>
          <compilerArgs>
            <arg>-Xlint:all,-try,-serial,-processing</arg>
            <arg>-Werror</arg>
          </compilerArgs>
        </configuration>
        <executions>
          <execution>
            <id>default-testCompile</id>
            <configuration>
              <compileSourceRoots>
                <root>${project.basedir}/src/test/java</root>
                <root>${project.basedir}/../testing</root>
              </compileSourceRoots>
            </configuration>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <artifactId>maven-surefire-plugin</artifactId>
        <version>3.5.4</version>
        <configuration>
          <!-- As JVM_SHORT_LIVED in jvm.mk. -->
          <argLine>-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xms512m -XX:MetaspaceSize=256m</argLine>
          <!-- JUnit's timeout only interrupts a test, which does not end a hang in native code. -->
          <forkedProcessTimeoutInSeconds>900</forkedProcessTimeoutInSeconds>
          <systemPropertyVariables>
            <quorate.server>${quorate.server}</quorate.server>
            <quorate.library>${quorate.library}</quorate.library>
            <junit.jupiter.execution.timeout.default>120s</junit.jupiter.execution.timeout.default>
            <org.slf4j.simpleLogger.defaultLogLevel>warn</org.slf4j.simpleLogger.defaultLogLevel>
          </systemPropertyVariables>
        </configuration>
      </plugin>
      <plugin>
        <artifactId>maven-jar-plugin</artifactId>
        <version>3.4.2</version>
      </plugin>
      <plugin>
        <!-- target/classpath lets the conformance drivers and the docs' examples run without Maven. -->
        <artifactId>maven-dependency-plugin</artifactId>
        <version>3.8.1</version>
        <executions>
          <execution>
            <id>classpath</id>
            <phase>compile</phase>
            <goals>
              <goal>build-classpath</goal>
            </goals>
            <configuration>
              <includeScope>runtime</includeScope>
              <outputFile>${project.build.directory}/classpath</outputFile>
            </configuration>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <!-- Runs once, in this directory, for all Java and Kotlin files of the repository. -->
        <groupId>com.diffplug.spotless</groupId>
        <artifactId>spotless-maven-plugin</artifactId>
        <version>3.5.0</version>
        <inherited>false</inherited>
        <configuration>
          <java>
            <includes>
              <include>*/src/**/*.java</include>
              <include>testing/**/*.java</include>
              <include>../../tests/**/*.java</include>
            </includes>
            <googleJavaFormat>
              <version>1.28.0</version>
            </googleJavaFormat>
          </java>
          <kotlin>
            <includes>
              <include>*/src/**/*.kt</include>
              <include>../../tests/**/*.kt</include>
            </includes>
            <ktfmt>
              <version>0.61</version>
            </ktfmt>
          </kotlin>
        </configuration>
      </plugin>
    </plugins>
  </build>
</project>
