# Builds the JVM's conformance driver.

JVM_DRIVER_SOURCE := tests/conformance/performers/jvm
JVM_DRIVER := $(CURDIR)/target/debug/performer-jvm
JVM_DRIVER_CLASSPATH = $$(echo $(CURDIR)/bindings/jvm/sdk/target/quorate-*[0-9].jar):$$(cat bindings/jvm/sdk/target/classpath)

# Every scenario starts a JVM. An archive of the classes that warm-up.txt loads makes that cheaper.
.PHONY: performer-jvm
performer-jvm: jvm
	rm -rf $(JVM_DRIVER)
	javac -J-XX:TieredStopAtLevel=1 -Xlint:all,-serial,-path -Werror -XDstringConcat=inline -cp $(JVM_DRIVER_CLASSPATH) \
		-d $(JVM_DRIVER)/classes $(JVM_DRIVER_SOURCE)/driver/*.java
	jar -cf $(JVM_DRIVER)/driver.jar -C $(JVM_DRIVER)/classes .
	echo -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData -Xlog:disable -Dslf4j.internal.verbosity=ERROR \
		-Dquorate.library=$(CURDIR)/target/debug/libquorate_jvm.so \
		-cp $(JVM_DRIVER)/driver.jar:$(JVM_DRIVER_CLASSPATH) >$(JVM_DRIVER)/options
	java @$(JVM_DRIVER)/options -XX:ArchiveClassesAtExit=$(JVM_DRIVER)/classes.jsa driver.Performer sequential \
		<$(JVM_DRIVER_SOURCE)/warm-up.txt >$(JVM_DRIVER)/warm-up.log

.PHONY: test-jvm-forms
test-jvm-forms: debug performer-jvm ## Run every conformance scenario in each of the JVM's forms: blocking, futures and Kotlin
	for form in blocking future kotlin; do JVM_FORM=$$form target/debug/quorate-conformance --keep-going --languages jvm; done
