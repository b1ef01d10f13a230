# Builds the JVM modules, and their conformance driver.

.PHONY: jvm jvm-library performer-jvm format-jvm

JVM := bindings/jvm
# For a JVM that runs for seconds: the quick compiler only, few collections, and no verification of the tools' classes.
JVM_SHORT_LIVED := -XX:TieredStopAtLevel=1 -XX:ReservedCodeCacheSize=256m -XX:+UseSerialGC -Xms1g -XX:MetaspaceSize=512m
JVM_TOOL := $(JVM_SHORT_LIVED) -XX:-PrintWarnings -Xverify:none
MVN := MAVEN_OPTS="$${MAVEN_OPTS:-$(JVM_TOOL)}" mvn -B -q
JVM_MVN := $(MVN) -f $(JVM)/pom.xml
JVM_TESTS := $(JVM_MVN) -Dmaven.main.skip -Dmaven.resources.skip -Dmdep.skip
NEED_MAVEN = $(call require,command -v mvn,install JDK 17 or newer and Maven)
JVM_SOURCES := $(shell find $(JVM) -name target -prune -o \( -name pom.xml -o -path '$(JVM)/*/src/*' -o -path '$(JVM)/testing/*' \) -print)
JVM_SOURCES += packages/python/quorate_server/supervise.sh
JVM_GENERATED := $(JVM)/native/target/generated

jvm: $(JVM)/target/built jvm-library ## Build the JVM SDK, the Spring starter, and the gRPC and JUnit modules in bindings/jvm

jvm-library: jvm-native
ifneq ($(PROFILE),dev)
	MAKEFLAGS= $(CARGO_BUILD) --profile $(PROFILE) -p quorate-jvm
endif

target/debug/libquorate_jvm.so: jvm-native ;

# The Kotlin compiler is slow, so the generated sources are replaced only if they differ.
$(JVM_GENERATED): target/debug/libquorate_jvm.so
	@rm -rf $@.new
	@target/debug/quorate-jvm-bindgen $< $@.new
	@if diff -rq $@ $@.new >/dev/null 2>&1; then rm -r $@.new; else rm -rf $@ && mv $@.new $@; fi

# One run, so that the Kotlin compiler starts once. It leaves out the generated sources unless they have changed.
JVM_INTERFACE := $(JVM_GENERATED) $(JVM)/native/pom.xml
$(JVM)/target/built: $(JVM_INTERFACE) $(JVM_SOURCES)
	@$(NEED_MAVEN)
	$(STEP) "Building the JVM modules in $(JVM)"
	@$(if $(filter $(JVM_INTERFACE),$?),rm -rf $(JVM)/native/target/classes $(JVM)/sdk/target/classes)
	@$(JVM_MVN) $(if $(filter $(JVM_INTERFACE),$?),,-pl '!native') -DskipTests package
	@mkdir -p $(@D) && touch $@

# The starter's tests, with the package names of Spring Boot 3.
BOOT3_TESTS := $(JVM)/spring-boot3/target/sources
$(BOOT3_TESTS): $(wildcard $(JVM)/spring/src/test/java/io/quorate/spring/*.java)
	@rm -rf $@ && mkdir -p $@ && cp $^ $@
	@sed -i 's/boot\.health\.contributor/boot.actuate.health/; s/boot\.restclient\.autoconfigure/boot.autoconfigure.web.client/' $@/*

target/kotlinc.classpath: tests/docs/pom.xml $(JVM)/pom.xml | $(JVM)/target/built
	$(MVN) -f $< dependency:build-classpath -DincludeScope=runtime -Dmdep.outputFile=$(CURDIR)/$@
	@touch $@

format-jvm:
	$(JVM_MVN) -N spotless:apply

JVM_DRIVER_SOURCE := tests/conformance/performers/jvm
JVM_DRIVER := $(CURDIR)/target/debug/performer-jvm
JVM_DRIVER_CLASSPATH = $$(echo $(CURDIR)/bindings/jvm/sdk/target/quorate-*[0-9].jar):$$(cat bindings/jvm/sdk/target/classpath)

performer-jvm: jvm $(JVM_DRIVER)/classes.jsa

# Every scenario starts a JVM, and so does every example of the docs. An archive of the classes that warm-up.txt loads
# makes that cheaper. So does compiling only the hottest methods, and giving JNA a path, for which it would run ldconfig.
$(JVM_DRIVER)/classes.jsa: $(JVM)/target/built $(wildcard $(JVM_DRIVER_SOURCE)/*.* $(JVM_DRIVER_SOURCE)/driver/*)
	rm -rf $(JVM_DRIVER)
	javac $(JVM_TOOL:%=-J%) -Xlint:all,-serial,-path -Werror -XDstringConcat=inline -proc:none -cp $(JVM_DRIVER_CLASSPATH) \
		-d $(JVM_DRIVER)/classes $(JVM_DRIVER_SOURCE)/driver/*.java
	jar -cf $(JVM_DRIVER)/driver.jar -C $(JVM_DRIVER)/classes .
	echo -XX:TieredStopAtLevel=1 -XX:CompileThresholdScaling=10 -XX:+UseSerialGC -XX:-UsePerfData -XX:-PrintWarnings \
		-Xlog:disable -Djna.platform.library.path=/usr/lib -Dslf4j.internal.verbosity=ERROR \
		-Dquorate.library=$(CURDIR)/target/debug/libquorate_jvm.so \
		-cp $(JVM_DRIVER)/driver.jar:$(JVM_DRIVER_CLASSPATH) >$(JVM_DRIVER)/options
	java @$(JVM_DRIVER)/options -XX:ArchiveClassesAtExit=$@ driver.Performer sequential \
		<$(JVM_DRIVER_SOURCE)/warm-up.txt >$(JVM_DRIVER)/warm-up.log
	@# Only now: the classes are verified as they are archived.
	echo -XX:SharedArchiveFile=$@ -Xverify:none >>$(JVM_DRIVER)/options
