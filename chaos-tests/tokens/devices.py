"""Creates tokens of real, unmodified PKCS#11 modules, each in a folder of its own."""

import os
import platform
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path

PIN = "12345678"
LIBRARIES = Path(f"/usr/lib/{platform.machine()}-linux-gnu")
SOFTHSM = "/usr/lib/softhsm/libsofthsm2.so"
QUIRKS_SOURCE = Path(__file__).parents[2] / "crypto/hsm/tests/quirks/quirks.c"


@dataclass
class Device:
    """A token, and what a process needs to use it."""

    folder: Path
    module: str
    environment: dict[str, str]
    accept: list[str] = field(default_factory=list)
    label: str = "kms"
    prefix: list[str] = field(default_factory=list)

    def run(self, *command: str | Path) -> str:
        """Runs a program that uses the token, and returns its output."""
        done = subprocess.run(
            [*self.prefix, *command],
            env=os.environ | self.environment,
            capture_output=True,
            text=True,
            errors="replace",
            check=False,
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def labels(self) -> list[str]:
        """Lists the stored objects with OpenSC."""
        login = ["--token-label", self.label, "--login", "--pin", PIN]
        # The simulated CloudHSM has no read-only sessions.
        listed = self.run("pkcs11-tool", "--module", self.module, "--session-rw", *login, "--list-objects")
        lines = [line.partition("label:") for line in listed.splitlines()]
        return sorted(label.strip(" '") for _, found, label in lines if found)


def wait_for(condition: Callable[[], object], seconds: float = 120) -> None:
    """Polls until the condition holds."""
    deadline = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < deadline, "the condition never held"
        time.sleep(0.2)


def spawn(stack: ExitStack, log: Path, *command: str | Path) -> subprocess.Popen[bytes]:
    """Starts a process that is killed when the stack closes."""
    with log.open("ab") as output:
        process = subprocess.Popen(command, stdout=output, stderr=output)
    stack.callback(process.wait)
    stack.callback(process.kill)
    return process


def swtpm(folder: Path, stack: ExitStack) -> str:
    """Starts a software TPM that logs each command, and returns its TCTI."""
    socket = folder / "tpm"
    options = (
        f"--tpm2 --tpmstate dir={folder} --flags not-need-init,startup-clear "
        f"--server type=unixio,path={socket} --ctrl type=unixio,path={socket}.ctrl "
        f"--log file={folder}/commands.log,level=2"
    )
    spawn(stack, folder / "swtpm.log", "swtpm", "socket", *options.split())
    wait_for(lambda: socket.exists() and socket.with_suffix(".ctrl").exists())
    return f"swtpm:path={socket}"


def tpm(folder: Path, stack: ExitStack) -> Device:
    """Creates a token of tpm2-pkcs11. tpm2-abrmd replaces the kernel's resource manager."""
    bus = f"unix:path={folder}/bus"
    log = folder / "manager.log"
    spawn(stack, log, "dbus-daemon", "--session", f"--address={bus}")
    wait_for((folder / "bus").exists)
    manager = ["/usr/sbin/tpm2-abrmd", "--session", "--allow-root", "--tcti", swtpm(folder, stack)]
    spawn(stack, log, "env", f"DBUS_SESSION_BUS_ADDRESS={bus}", *manager)
    environment = {
        "DBUS_SESSION_BUS_ADDRESS": bus,
        "TPM2TOOLS_TCTI": "tabrmd:bus_type=session",
        "TPM2_PKCS11_TCTI": "tabrmd:bus_type=session",
        "TPM2_PKCS11_STORE": str(folder),
        "TPM2_PKCS11_BACKEND": "esysdb",
        # Keeps the module's other backend from looking for the machine's own TPM.
        "TSS2_FAPICONF": str(folder / "absent"),
    }
    device = Device(folder, str(LIBRARIES / "libtpm2_pkcs11.so.1"), environment, ["kek-in-memory"])
    names = ["--print-reply", "--dest=org.freedesktop.DBus", "/", "org.freedesktop.DBus.ListNames"]
    wait_for(lambda: "Tabrmd" in device.run("dbus-send", "--session", *names))
    device.run("tpm2_ptool", "init")
    device.run("tpm2_ptool", "addtoken", "--pid=1", "--label=kms", "--userpin", PIN, "--sopin=so")
    return device


def nss(folder: Path, _stack: ExitStack) -> Device:
    """Creates a database of NSS."""
    programs = Path(os.environ["STRONGROOM_NSS_BIN"])
    device = Device(
        folder,
        str(programs.parent / "lib/libsoftokn3.so"),
        {"NSS_LIB_PARAMS": f"configDir=sql:{folder}"},
        ["unenforced-templates"],
        "NSS Certificate DB",
    )
    (folder / "pin").write_text(PIN + "\n")
    device.run(programs / "certutil", "-N", "-d", f"sql:{folder}", "-f", folder / "pin")
    return device


def opencryptoki(folder: Path, stack: ExitStack) -> Device:
    """Creates a software token of openCryptoki, in namespaces because its paths are fixed."""
    script = """
        for path in /run /dev/shm /var/lib/opencryptoki /etc/opencryptoki; do
            mount -t tmpfs none $path
        done
        install -d -g pkcs11 -m 770 /run/lock/opencryptoki /run/opencryptoki \
            /var/lib/opencryptoki/swtok /var/lib/opencryptoki/swtok/TOK_OBJ
        cd /etc/opencryptoki
        printf 'version opencryptoki-3\nslot 0\n{\nstdll = libpkcs11_sw.so\n}\n' > opencryptoki.conf
        echo 'version strength-0' | install -g pkcs11 -m 640 /dev/stdin strength.conf
        /usr/sbin/pkcsslotd
        touch "$0/ready"
        exec sleep infinity
    """
    unshare = ["unshare", "--mount", "--ipc", "--pid", "--mount-proc", "--kill-child"]
    pid = spawn(stack, folder / "slots.log", *unshare, "sh", "-ec", script, folder).pid
    wait_for((folder / "ready").exists, 20)
    enter = ["nsenter", f"--target={pid}", "--mount", "--ipc"]
    enter.append(f"--pid=/proc/{pid}/ns/pid_for_children")
    enter += ["setpriv", "--pdeathsig=KILL"]
    module = str(LIBRARIES / "libopencryptoki.so.0")
    device = Device(folder, module, {}, ["unenforced-templates"], prefix=enter)
    tool = ["pkcs11-tool", "--module", module, "--so-pin=87654321"]
    device.run(*tool, "--init-token", "--label=kms")
    device.run(*tool, "--init-pin", "--login", "--pin", PIN)
    return device


def softhsm(folder: Path, _stack: ExitStack) -> Device:
    """Creates a token of SoftHSM."""
    (folder / "tokens").mkdir()
    (folder / "softhsm2.conf").write_text(f"directories.tokendir = {folder}/tokens\n")
    device = Device(folder, SOFTHSM, {"SOFTHSM2_CONF": str(folder / "softhsm2.conf")})
    pins = ["--pin", PIN, "--so-pin", PIN]
    device.run("softhsm2-util", "--init-token", "--free", "--label=kms", *pins)
    return device


def simulator(folder: Path, stack: ExitStack) -> Device:
    """Puts SoftHSM behind the simulator, which reads the file `quirks` in the folder."""
    device = softhsm(folder, stack)
    device.module = str(folder / "quirks.so")
    device.run("cc", "-shared", "-fPIC", "-o", device.module, QUIRKS_SOURCE)
    device.environment |= {"QUIRKS": str(folder / "quirks"), "QUIRKS_MODULE": SOFTHSM}
    return device
