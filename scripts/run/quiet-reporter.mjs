import { DefaultReporter } from 'vitest/node';

const progressMs = 30_000;

/** The reporter of a whole `npm test`: progress, the totals, and each failed test with everything that it logged. */
export default class QuietReporter extends DefaultReporter {
  #files = 0;
  #done = 0;
  #shownMs = performance.now();

  constructor() {
    super({ silent: 'passed-only' });
  }

  /** @override @param {readonly import('vitest/node').TestSpecification[]} specifications */
  onTestRunStart(specifications) {
    super.onTestRunStart(specifications);
    this.#files = specifications.length;
  }

  /** @override @param {import('vitest/node').TestModule} file */
  printTestModule(file) {
    if (file.state() === 'failed') super.printTestModule(file);
    this.#done++;
    // A terminal has Vitest's own live summary.
    if (this.isTTY || performance.now() - this.#shownMs < progressMs) return;
    this.#shownMs = performance.now();
    this.log(`  ${this.#done} of ${this.#files} files`);
  }
}
