# Builds, tests and lints the JVM modules.

.PHONY: jvm jvm-library test-jvm test-spring-loader test-languages lint-jvm format-jvm

JVM := bindings/jvm
# For a JVM that runs for seconds: the quick compiler only, few collections, and no verification of the tools' classes.
JVM_SHORT_LIVED := -XX:TieredStopAtLevel=1 -XX:ReservedCodeCacheSize=256m -XX:+UseSerialGC -Xms1g -XX:MetaspaceSize=512m
JVM_TOOL := $(JVM_SHORT_LIVED) -XX:-PrintWarnings -Xverify:none
MVN := MAVEN_OPTS="$${MAVEN_OPTS:-$(JVM_TOOL)}" mvn -B -q
JVM_MVN := $(MVN) -f $(JVM)/pom.xml
NEED_MAVEN = $(call need,command -v mvn,install JDK 17 or newer and Maven)
JVM_SOURCES := $(shell find $(JVM) -name target -prune -o \( -name pom.xml -o -path '$(JVM)/*/src/*' -o -path '$(JVM)/testing/*' \) -print)
JVM_GENERATED := $(JVM)/native/target/generated

jvm: $(JVM)/target/built jvm-library ## Build the JVM SDK, the Spring starter and the gRPC module in bindings/jvm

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
	$(NEED_MAVEN)
	$(STEP) "Building the JVM modules in $(JVM)"
	@$(if $(filter $(JVM_INTERFACE),$?),rm -rf $(JVM)/native/target/classes $(JVM)/sdk/target/classes)
	@$(JVM_MVN) $(if $(filter $(JVM_INTERFACE),$?),,-pl '!native') -DskipTests package
	@mkdir -p $(@D) && touch $@

# The starter's tests, with the package names of Spring Boot 3.
BOOT3_TESTS := $(JVM)/spring-boot3/target/sources
$(BOOT3_TESTS): $(wildcard $(JVM)/spring/src/test/java/io/quorate/spring/*.java)
	@rm -rf $@ && mkdir -p $@ && cp $^ $@
	@sed -i 's/boot\.health\.contributor/boot.actuate.health/; s/boot\.restclient\.autoconfigure/boot.autoconfigure.web.client/' $@/*

# `compile` compiles only those tests, and lets the modules find each other's classes.
test-jvm: jvm $(BOOT3_TESTS)
	$(JVM_MVN) -Pboot3 -pl '!native' -Dmaven.main.skip -Dmaven.resources.skip -Dmdep.skip compile surefire:test

# Surefire runs this class only if it is named. SEED selects the documents, and SPRING_CASES sets their number.
test-spring-loader: debug jvm
	$(JVM_MVN) -pl sdk,spring,native -Dmaven.main.skip -Dmaven.resources.skip -Dmdep.skip \
		-Dtest=LoaderComparison -Dsurefire.failIfNoSpecifiedTests=false compile surefire:test

test-languages: debug jvm c node python
	$(VENV_PYTHON) -m pytest -q tests/languages

lint-jvm:
	$(NEED_MAVEN)
	$(JVM_MVN) -N spotless:check

format-jvm:
	$(JVM_MVN) -N spotless:apply
