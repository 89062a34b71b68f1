<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>org.queuecore</groupId>
    <artifactId>queuecore-parent</artifactId>
    <version>0.4.0</version>
  </parent>
  <artifactId>queuecore-activemq</artifactId>
  <name>queuecore for ActiveMQ</name>
  <description>A Java agent for ActiveMQ Classic that tracks memory without lock contention and fixes stalled queues</description>

  <properties>
    <maven.compiler.release>${shipped.release}</maven.compiler.release>
    <maven.compiler.testRelease>${shipped.testRelease}</maven.compiler.testRelease>
    <agent>${project.build.directory}/${project.build.finalName}.jar</agent>
    <skipTests>false</skipTests>
    <excludedGroups>slow</excludedGroups>
    <slow>false</slow>
    <test.options>-XX:TieredStopAtLevel=1 -XX:+UseSerialGC</test.options>
    <skipInstallation>true</skipInstallation>
    <excludePackageNames>org.queuecore.activemq.internal</excludePackageNames>
  </properties>

  <dependencies>
    <dependency>
      <groupId>org.queuecore</groupId>
      <artifactId>queuecore</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <!-- Changes ActiveMQ's classes. -->
      <groupId>org.ow2.asm</groupId>
      <artifactId>asm-commons</artifactId>
      <version>9.11.1</version>
    </dependency>
    <dependency>
      <groupId>org.apache.activemq</groupId>
      <artifactId>activemq-client</artifactId>
      <version>${activemq.version}</version>
      <scope>provided</scope>
    </dependency>
    <dependency>
      <groupId>org.apache.activemq</groupId>
      <artifactId>activemq-broker</artifactId>
      <version>${activemq.version}</version>
      <scope>provided</scope>
    </dependency>
    <dependency>
      <groupId>org.apache.activemq</groupId>
      <artifactId>activemq-kahadb-store</artifactId>
      <version>${activemq.version}</version>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>org.apache.activemq</groupId>
      <artifactId>activemq-jdbc-store</artifactId>
      <version>${activemq.version}</version>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>org.apache.derby</groupId>
      <artifactId>derby</artifactId>
      <version>${derby.version}</version>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>org.apache.derby</groupId>
      <artifactId>derbytools</artifactId>
      <version>${derby.version}</version>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-simple</artifactId>
      <version>${slf4j.version}</version>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter</artifactId>
      <scope>test</scope>
    </dependency>
  </dependencies>

  <build>
    <plugins>
      <plugin>
        <!-- The internal package is no API, so its comments need no tags. -->
        <artifactId>maven-compiler-plugin</artifactId>
        <configuration>
          <compilerArgs combine.children="append">
            <arg>-Xdoclint/package:-org.queuecore.activemq.internal</arg>
          </compilerArgs>
        </configuration>
      </plugin>
      <plugin>
        <!-- One jar with everything. ASM gets a name of its own, since the broker may use another version. -->
        <artifactId>maven-shade-plugin</artifactId>
        <executions>
          <execution>
            <phase>package</phase>
            <goals><goal>shade</goal></goals>
            <configuration>
              <dependencyReducedPomLocation>${project.build.directory}/dependency-reduced-pom.xml</dependencyReducedPomLocation>
              <relocations>
                <relocation>
                  <pattern>org.objectweb.asm</pattern>
                  <shadedPattern>org.queuecore.activemq.asm</shadedPattern>
                </relocation>
              </relocations>
              <filters>
                <filter>
                  <artifact>*:*</artifact>
                  <excludes>
                    <exclude>module-info.class</exclude>
                    <exclude>META-INF/MANIFEST.MF</exclude>
                    <exclude>META-INF/maven/**</exclude>
                    <!-- The libraries for macOS and Windows are meant for development, not for brokers. -->
                    <exclude>native/mac-os-x-*/**</exclude>
                    <exclude>native/windows-x86_64/**</exclude>
                    <exclude>META-INF/MINGW-W64-LICENSE</exclude>
                  </excludes>
                </filter>
              </filters>
              <transformers>
                <transformer implementation="org.apache.maven.plugins.shade.resource.ManifestResourceTransformer">
                  <manifestEntries>
                    <Premain-Class>org.queuecore.activemq.Agent</Premain-Class>
                    <Can-Retransform-Classes>true</Can-Retransform-Classes>
                    <Automatic-Module-Name>org.queuecore.activemq</Automatic-Module-Name>
                  </manifestEntries>
                </transformer>
              </transformers>
            </configuration>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <!-- The last archive that Maven Central has. -->
        <artifactId>maven-dependency-plugin</artifactId>
        <executions>
          <execution>
            <phase>pre-integration-test</phase>
            <goals><goal>unpack</goal></goals>
            <configuration>
              <skip>${skipInstallation}</skip>
              <artifact>org.apache.activemq:apache-activemq:5.18.3:tar.gz:bin</artifact>
            </configuration>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <!-- After the jar is built, since the tests use it as their agent. -->
        <artifactId>maven-failsafe-plugin</artifactId>
        <executions>
          <execution>
            <goals><goal>integration-test</goal><goal>verify</goal></goals>
          </execution>
        </executions>
        <configuration>
          <argLine>"-javaagent:${agent}" ${test.options}</argLine>
          <!-- The agent's jar has them. -->
          <classesDirectory>${project.build.directory}/none</classesDirectory>
          <classpathDependencyExcludes>
            <classpathDependencyExclude>org.queuecore:queuecore</classpathDependencyExclude>
            <classpathDependencyExclude>org.ow2.asm:*</classpathDependencyExclude>
          </classpathDependencyExcludes>
          <systemPropertyVariables>
            <agent>${agent}</agent>
            <activemq.home>${project.build.directory}/dependency/apache-activemq-5.18.3</activemq.home>
            <slow>${slow}</slow>
            <readme>${project.basedir}/README.md</readme>
            <org.slf4j.simpleLogger.defaultLogLevel>error</org.slf4j.simpleLogger.defaultLogLevel>
          </systemPropertyVariables>
        </configuration>
      </plugin>
    </plugins>
  </build>

  <profiles>
    <profile>
      <!-- All tests, and with the optimizing compiler. -->
      <id>slow</id>
      <properties>
        <excludedGroups />
        <slow>true</slow>
        <test.options>-XX:+UseSerialGC</test.options>
        <skipInstallation>${skipTests}</skipInstallation>
      </properties>
    </profile>
  </profiles>
</project>
