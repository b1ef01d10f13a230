# Builds the JVM's conformance driver.

JVM_DRIVER_SOURCE := tests/conformance/performers/jvm
JVM_DRIVER := $(CURDIR)/target/debug/performer-jvm
JVM_DRIVER_CLASSPATH = $$(echo $(CURDIR)/bindings/jvm/sdk/target/quorate-*[0-9].jar):$$(cat bindings/jvm/sdk/target/classpath)

.PHONY: performer-jvm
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

.PHONY: test-jvm-forms
test-jvm-forms: debug performer-jvm
	for form in blocking future kotlin; do JVM_FORM=$$form $(RUN_CONFORMANCE) --languages jvm; done
