const everyMs = 10_000;

/**
 * Announces a step whose own output is hidden, and shows that it is still running.
 *
 * @template T
 * @param {string} what such as "building"
 * @param {() => Promise<T>} step
 * @param {() => string} done how far it is, such as ", 3 of 23 projects"
 * @returns {Promise<T>}
 */
export async function withProgress(what, step, done = () => '') {
  const started = performance.now();
  console.error(`${what} …`);
  const show = () => console.error(`  ${Math.round((performance.now() - started) / 1000)} s${done()}`);
  const timer = setInterval(show, everyMs);
  try {
    return await step();
  } finally {
    clearInterval(timer);
  }
}
