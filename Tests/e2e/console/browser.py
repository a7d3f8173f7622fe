"""Drives Chromium by accessible names, clicks and keys. Speaks DevTools over two pipes, without a port or library."""

import base64
import json
import os
import queue
import shlex
import subprocess
import tempfile
import threading
import time

from e2e.support.commands import Failure

# Generous: what is waited for here happens within a second on a quiet machine.
PATIENCE = 60


class Browser:
    """One Chromium with a profile of its own, which trusts the authority in the PEM file `authority`."""

    def __init__(self, authority):
        self.home = tempfile.TemporaryDirectory(prefix="console-", ignore_cleanup_errors=True)
        self.trust(authority)
        requests, self.requests = os.pipe()
        self.answers, answers = os.pipe()
        options = [
            "--headless=new",
            "--no-sandbox",
            "--remote-debugging-pipe",
            "--no-first-run",
            "--disable-gpu",
            "--disable-dev-shm-usage",
            "--disable-extensions",
            "--disable-background-networking",
            "--hide-scrollbars",
            "--disable-component-update",
            "--disable-sync",
            "--force-color-profile=srgb",
            "--lang=en-GB",
            f"--user-data-dir={self.home.name}/profile",
            "about:blank",
        ]
        # The protocol is spoken over descriptors 3 and 4. These may be the numbers of the pipes themselves.
        command = f"exec 8<&{requests} 9>&{answers}; exec 3<&8 4>&9 8<&- 9>&-; exec chromium {shlex.join(options)}"
        self.process = subprocess.Popen(
            ["bash", "-c", command],
            pass_fds=(requests, answers),
            env={**os.environ, "HOME": self.home.name},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
        )
        os.close(requests)
        os.close(answers)
        self.last, self.waiting, self.pages, self.lock = 0, {}, {}, threading.Lock()
        threading.Thread(target=self.read, daemon=True).start()

    def trust(self, authority):
        """Puts the authority where Chromium looks for those that the user has added."""
        folder = f"{self.home.name}/.pki/nssdb"
        os.makedirs(folder)
        subprocess.run(["certutil", "-N", "-d", f"sql:{folder}", "--empty-password"], check=True)
        subprocess.run(
            ["certutil", "-A", "-d", f"sql:{folder}", "-n", "cluster", "-t", "C,,", "-i", authority], check=True
        )

    def read(self):
        rest = b""
        while part := os.read(self.answers, 1 << 20):
            *messages, rest = (rest + part).split(b"\0")
            for message in map(json.loads, messages):
                if "id" in message:
                    self.waiting.pop(message["id"]).put(message)
                elif page := self.pages.get(message.get("sessionId")):
                    page.note(message["method"], message["params"])

    def call(self, method, parameters=None, session=None):
        """Sends one command and returns its result."""
        answer = queue.Queue()
        with self.lock:
            self.last += 1
            message = {"id": self.last, "method": method, "params": parameters or {}}
            if session:
                message["sessionId"] = session
            self.waiting[self.last] = answer
            data = json.dumps(message).encode() + b"\0"
            while data:
                data = data[os.write(self.requests, data) :]
        try:
            result = answer.get(timeout=PATIENCE)
        except queue.Empty:
            raise Failure(f"the browser does not answer {method}") from None
        if "error" in result:
            raise Failure(f"{method}: {result['error']['message']}")
        return result["result"]

    def open(self, address, width=1280, height=900, scheme="light"):
        """Opens a page in a context of its own, which shares nothing with other pages."""
        context = self.call("Target.createBrowserContext")["browserContextId"]
        target = self.call("Target.createTarget", {"url": "about:blank", "browserContextId": context})["targetId"]
        session = self.call("Target.attachToTarget", {"targetId": target, "flatten": True})["sessionId"]
        page = self.pages[session] = Page(self, session)
        page.prepare(width, height, scheme)
        page.call("Page.navigate", {"url": address})
        return page

    def close(self):
        try:
            self.call("Browser.close")
            self.process.wait(timeout=10)
        except (Failure, OSError, subprocess.TimeoutExpired):
            os.killpg(self.process.pid, 9)
            self.process.wait()
        self.home.cleanup()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


class Page:
    """One page."""

    def __init__(self, browser, session):
        self.browser, self.session = browser, session
        # What a good page never causes: errors in scripts, and what its security policy forbids.
        self.complaints = []

    def call(self, method, parameters=None):
        return self.browser.call(method, parameters, self.session)

    def prepare(self, width, height, scheme):
        for domain in ("Page", "Runtime", "Log", "Audits", "Network"):
            self.call(f"{domain}.enable")
        self.resize(width, height)
        self.colours(scheme)

    def resize(self, width, height=900):
        self.call(
            "Emulation.setDeviceMetricsOverride",
            {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600},
        )

    def colours(self, scheme):
        self.call(
            "Emulation.setEmulatedMedia",
            {
                "features": [
                    {"name": "prefers-color-scheme", "value": scheme},
                    {"name": "prefers-reduced-motion", "value": "reduce"},
                ]
            },
        )

    def note(self, method, parameters):
        if method == "Runtime.exceptionThrown":
            details = parameters["exceptionDetails"]
            self.complaints.append(details.get("exception", {}).get("description") or details["text"])
        elif method == "Audits.issueAdded":
            if parameters["issue"]["code"] == "ContentSecurityPolicyIssue":
                self.complaints.append(json.dumps(parameters["issue"]["details"]))
        elif method == "Log.entryAdded":
            entry = parameters["entry"]
            # That a killed node can't be reached is no fault of the page.
            if entry["level"] == "error" and entry["source"] != "network":
                self.complaints.append(entry["text"])

    def run(self, script, *arguments):
        """Runs the body of a function with these arguments, and returns what it returns."""
        expression = f"(async (...args) => {{ {script} }})(...{json.dumps(arguments)})"
        result = self.call(
            "Runtime.evaluate",
            {"expression": expression, "awaitPromise": True, "returnByValue": True, "userGesture": True},
        )
        if "exceptionDetails" in result:
            raise Failure(result["exceptionDetails"]["exception"].get("description", "a script failed"))
        return result["result"].get("value")

    def until(self, what, script, *arguments, within=PATIENCE):
        """Waits until the script returns something true, and returns that."""
        start = time.monotonic()
        end = start + within
        while True:
            try:
                if value := self.run(script, *arguments):
                    return value
            except Failure:
                # The page may just be changing.
                if time.monotonic() > end:
                    raise
            if time.monotonic() > end:
                raise Failure(f"waited in vain for: {what}\nThe page says:\n{self.text()}")
            # The pauses grow, because polling slows down what it waits for.
            time.sleep(min(0.05 + (time.monotonic() - start) / 10, 0.2))

    def text(self):
        return self.run("return document.body.innerText")

    def sees(self, text, within=PATIENCE):
        """Waits until this text can be read, in the open dialog if there is one."""
        return self.until(
            f"the text '{text}'", FIND + "return scope().innerText.includes(args[0])", text, within=within
        )

    def click(self, name, kind="button, a, [type=radio], [type=checkbox]"):
        """Clicks what has this name, as soon as it can be clicked."""
        for _ in range(5):
            x, y = self.until(
                f"'{name}' to click",
                FIND
                + """
                const element = named(args[1], args[0])
                if (!element || element.disabled) return null
                element.scrollIntoView({ block: 'center' })
                const before = element.getBoundingClientRect()
                await new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))
                const { left, top, width, height } = element.getBoundingClientRect()
                // What still moves would be missed.
                if (left !== before.left || top !== before.top) return null
                const [x, y] = [left + width / 2, top + height / 2]
                const hit = document.elementFromPoint(x, y)
                if (!hit || !(element.contains(hit) || hit.contains(element))) return null
                window.isMissed = true
                element.addEventListener('click', () => { window.isMissed = false }, { once: true, capture: true })
                return [x, y]""",
                name,
                kind,
            )
            for event in ("mouseMoved", "mousePressed", "mouseReleased"):
                self.call(
                    "Input.dispatchMouseEvent", {"type": event, "x": x, "y": y, "button": "left", "clickCount": 1}
                )
            # News from the cluster may have moved it at the last moment; a page that has gone has been clicked.
            if not self.run("return window.isMissed"):
                return
        raise Failure(f"'{name}' moves away from every click")

    def fill(self, name, text):
        """Types into the field with this label."""
        self.until(
            f"the field '{name}'",
            FIND
            + """
            await drawn()
            const element = named('input, textarea', args[0])
            element?.focus()
            element?.select?.()
            return document.activeElement === element""",
            name,
        )
        self.call("Input.insertText", {"text": text})

    def choose(self, name, option):
        """Chooses an option by its text."""
        self.until(
            f"'{option}' in '{name}'",
            FIND
            + """
            await drawn()
            const element = named('select', args[0])
            const option = [...element?.options ?? []].find((each) => each.text === args[1])
            if (!option) return false
            element.value = option.value
            element.dispatchEvent(new Event('change', { bubbles: true }))
            return true""",
            name,
            option,
        )

    def press(self, key, code=0):
        """Presses one key, such as Tab or Enter."""
        text = {"text": "\r"} if key == "Enter" else {}
        for event in ("keyDown", "keyUp"):
            self.call(
                "Input.dispatchKeyEvent",
                {
                    "type": event,
                    "key": key,
                    "code": key,
                    "windowsVirtualKeyCode": code or {"Tab": 9, "Enter": 13, "Escape": 27, " ": 32}.get(key, 0),
                    **(text if event == "keyDown" else {}),
                },
            )

    def picture(self, path, whole=False):
        """Writes what the page looks like as PNG."""
        parameters = {"format": "png", "captureBeyondViewport": whole}
        if whole:
            size = self.call("Page.getLayoutMetrics")["cssContentSize"]
            parameters["clip"] = {"x": 0, "y": 0, "width": size["width"], "height": size["height"], "scale": 1}
        with open(path, "wb") as file:
            file.write(base64.b64decode(self.call("Page.captureScreenshot", parameters)["data"]))


# Finds elements by the names that screen readers say, in the topmost dialog if one is open.
FIND = """
    // A dialog opens in the frame after its click. Until then, a name can match a field of the page behind it.
    const drawn = () => new Promise((done) => requestAnimationFrame(done))
    const scope = () => [...document.querySelectorAll('dialog[open]')].at(-1) ?? document.body
    const label = (element) => element.getAttribute('aria-label')
        ?? (element.labels?.length ? [...element.labels].map((each) => each.innerText).join(' ') : element.innerText)
    const named = (kind, name) => {
        const all = [...scope().querySelectorAll(kind)].filter((each) => each.checkVisibility())
        return all.find((each) => label(each).trim() === name)
            ?? all.find((each) => label(each).trim().startsWith(name))
    }
"""
