"""Finds Chromium. Run as a program, it installs a missing one, or stops with the command that does."""

import os
import shutil
import subprocess
import sys

SETTING = "QUORATE_CHROMIUM"
NAMES = [
    "chromium",
    "chromium-browser",
    "google-chrome",
    "/Applications/Google Chrome.app/Contents/MacOS/Google Chrome",
]
INSTALLERS = {
    "apt-get": "apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -qq -y chromium",
    "dnf": "dnf install -y chromium",
    "apk": "apk add chromium",
    "pacman": "pacman -S --noconfirm chromium",
}


def find_chromium():
    setting = os.environ.get(SETTING)
    return next(filter(None, map(shutil.which, [setting] if setting else NAMES)), None)


def main():
    if find_chromium():
        return
    if setting := os.environ.get(SETTING):
        sys.exit(f"{SETTING} is {setting!r}, which is not an executable file")
    command = next((command for program, command in INSTALLERS.items() if shutil.which(program)), None)
    if command and os.geteuid() == 0:
        print("==> Installing Chromium", flush=True)
        subprocess.run(["sh", "-c", command], stdin=subprocess.DEVNULL, check=False)
    if not find_chromium():
        advice = f"run\n  sudo sh -c '{command}'\n" if command else "install Chromium or Google Chrome, "
        sys.exit(f"Missing: Chromium, for the console's tests: {advice}or set {SETTING} to the browser's path.")


if __name__ == "__main__":
    main()
