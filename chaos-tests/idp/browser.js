// A person at a browser: follows redirects, keeps cookies, and submits each page's form, logging in
// as $PERSON. With PERSON=nobody it follows the link that cancels. It never leaves loopback.
const person = process.env.PERSON;
const cookies = new Map();
let [url, body] = [new URL(process.argv[2]), undefined];

for (let pages = 0; pages < 20; pages++) {
  if (url.hostname !== "127.0.0.1") throw new Error(`${url.host} is not loopback`);
  const cookie = [...cookies].map((pair) => pair.join("=")).join("; ");
  const method = body ? "POST" : "GET";
  const answer = await fetch(url, { method, body, headers: { cookie }, redirect: "manual" });
  for (const line of answer.headers.getSetCookie()) {
    const [, name, value] = line.match(/^([^=]+)=([^;]*)/);
    cookies.set(name, value);
  }
  const page = await answer.text();
  const cancel = person === "nobody" ? page.match(/href="([^"]*\/abort)"/)?.[1] : undefined;
  const link = answer.headers.get("location") ?? cancel;
  const form = page.match(/<form[^>]* action="([^"]*)"[^>]*>(.*?)<\/form>/s);
  if (!link && !form) process.exit(answer.ok ? 0 : 1);
  [url, body] = link ? [new URL(link, url), undefined] : [new URL(form[1], url), filled(form[2])];
}
throw new Error("the pages do not end");

function filled(form) {
  const typed = { login: person, password: "any" };
  const fields = [...form.matchAll(/<input[^>]*>/g)].map(([input]) => {
    const name = input.match(/ name="([^"]*)"/)[1];
    return [name, input.match(/ value="([^"]*)"/)?.[1] ?? typed[name]];
  });
  return new URLSearchParams(fields);
}
