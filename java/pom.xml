<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>
  <groupId>org.queuecore</groupId>
  <artifactId>queuecore-parent</artifactId>
  <version>0.4.0</version>
  <packaging>pom</packaging>
  <name>queuecore for Java</name>
  <description>The common settings of the Java modules</description>
  <licenses>
    <license>
      <name>Apache-2.0</name>
      <url>https://www.apache.org/licenses/LICENSE-2.0.txt</url>
    </license>
  </licenses>
  <developers>
    <developer>
      <name>The queuecore developers</name>
    </developer>
  </developers>

  <modules>
    <module>queuecore</module>
    <module>queuecore-activemq</module>
  </modules>

  <properties>
    <maven.compiler.release>25</maven.compiler.release>
    <!-- The agent bundles the tracker and is loaded into the JVM of an existing broker. ActiveMQ 5.18 and 5.19 run on
         Java 11, and cannot always move to 25: there, with the audit log enabled, the JMX operations of 5.18.3 and
         5.19.2 fail in Subject.getSubject. -->
    <shipped.release>11</shipped.release>
    <!-- The tests of the shipped jars also run on an older JVM, and JUnit requires Java 17. -->
    <shipped.testRelease>17</shipped.testRelease>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <!-- The same sources give the same jars. -->
    <project.build.outputTimestamp>2026-01-01T00:00:00Z</project.build.outputTimestamp>
    <!-- scripts/build-java.sh puts the native library here, in a directory for its platform. -->
    <native.dir>${maven.multiModuleProjectDirectory}/../target/java/native</native.dir>
    <!-- Otherwise the agent's jar is made from the last one, and keeps its old classes and libraries. -->
    <maven.jar.forceCreation>true</maven.jar.forceCreation>
    <!-- The latest release whose JDBC store Maven can download. -->
    <activemq.version>6.3.3</activemq.version>
    <derby.version>10.17.1.0</derby.version>
    <slf4j.version>2.0.20</slf4j.version>
    <!-- Every test has a timeout. It runs on a separate thread, because an interrupt does not end every wait. -->
    <junit.options>
      junit.jupiter.execution.timeout.default = 5 m
      junit.jupiter.execution.timeout.thread.mode.default = SEPARATE_THREAD
    </junit.options>
  </properties>

  <dependencyManagement>
    <dependencies>
      <dependency>
        <groupId>org.junit</groupId>
        <artifactId>junit-bom</artifactId>
        <version>6.1.3</version>
        <type>pom</type>
        <scope>import</scope>
      </dependency>
    </dependencies>
  </dependencyManagement>

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-enforcer-plugin</artifactId>
        <version>3.8.0</version>
        <executions>
          <execution>
            <goals><goal>enforce</goal></goals>
            <configuration>
              <rules>
                <requireJavaVersion>
                  <version>25</version>
                  <message>JDK 25 or later is required, but Maven uses ${java.version}. Set JAVA_HOME to a newer JDK.</message>
                </requireJavaVersion>
                <requireMavenVersion><version>3.10</version></requireMavenVersion>
              </rules>
            </configuration>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <artifactId>maven-compiler-plugin</artifactId>
        <configuration>
          <showWarnings>true</showWarnings>
          <failOnWarning>true</failOnWarning>
          <compilerArgs>
            <arg>-Xlint:all,-options,-processing</arg>
            <arg>-Xdoclint:all/protected</arg>
          </compilerArgs>
        </configuration>
      </plugin>
    </plugins>
    <pluginManagement>
      <plugins>
        <plugin>
          <artifactId>maven-resources-plugin</artifactId>
          <version>3.5.0</version>
        </plugin>
        <plugin>
          <artifactId>maven-compiler-plugin</artifactId>
          <version>3.16.0</version>
        </plugin>
        <plugin>
          <artifactId>maven-surefire-plugin</artifactId>
          <version>3.7.0</version>
          <configuration>
            <properties><configurationParameters>${junit.options}</configurationParameters></properties>
          </configuration>
        </plugin>
        <plugin>
          <artifactId>maven-failsafe-plugin</artifactId>
          <version>3.7.0</version>
          <configuration>
            <properties><configurationParameters>${junit.options}</configurationParameters></properties>
          </configuration>
        </plugin>
        <plugin>
          <artifactId>maven-dependency-plugin</artifactId>
          <version>3.11.0</version>
        </plugin>
        <plugin>
          <artifactId>maven-jar-plugin</artifactId>
          <version>3.5.1</version>
        </plugin>
        <plugin>
          <artifactId>maven-shade-plugin</artifactId>
          <version>3.6.2</version>
        </plugin>
        <plugin>
          <artifactId>maven-source-plugin</artifactId>
          <version>3.5.0</version>
        </plugin>
        <plugin>
          <artifactId>maven-javadoc-plugin</artifactId>
          <version>3.12.0</version>
        </plugin>
        <plugin>
          <artifactId>maven-install-plugin</artifactId>
          <version>3.2.0</version>
        </plugin>
        <plugin>
          <artifactId>maven-deploy-plugin</artifactId>
          <version>3.2.0</version>
        </plugin>
      </plugins>
    </pluginManagement>
  </build>

  <profiles>
    <profile>
      <!-- What Maven Central requires besides the jars. -->
      <id>release</id>
      <build>
        <plugins>
          <plugin>
            <artifactId>maven-source-plugin</artifactId>
            <executions>
              <execution>
                <goals><goal>jar-no-fork</goal></goals>
                <configuration><excludeResources>true</excludeResources></configuration>
              </execution>
            </executions>
          </plugin>
          <plugin>
            <artifactId>maven-javadoc-plugin</artifactId>
            <executions>
              <execution>
                <!-- Before the agent's jar gets copies of other classes. -->
                <phase>prepare-package</phase>
                <goals><goal>jar</goal></goals>
              </execution>
            </executions>
          </plugin>
        </plugins>
      </build>
    </profile>
  </profiles>
</project>
