import fs from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import { chromium, type Browser, type Locator, type Page } from 'playwright-core';
import { expect, onTestFinished } from 'vitest';

/** Undefined if Chromium is not installed. */
export const chromiumPath = (process.env['PATH'] ?? '')
  .split(path.delimiter)
  .map((folder) => path.join(folder, 'chromium'))
  .find((file) => fs.existsSync(file));

export const launch = (): Promise<Browser> => chromium.launch({ executablePath: chromiumPath! });

const axeSource = fs.readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');

/** One browser tab. Script errors, policy violations and requests to other origins fail the test. */
export class Tab {
  readonly page: Page;
  readonly #url: string;

  private constructor(page: Page, url: string) {
    this.page = page;
    this.#url = url;
  }

  static async open(browser: Browser, url: string): Promise<Tab> {
    const page = await browser.newPage({ ignoreHTTPSErrors: true });
    const faults: string[] = [];
    page.on('pageerror', (error) => faults.push(error.message));
    page.on('console', (message) => {
      if (message.type() === 'error' && !message.text().startsWith('Failed to load resource'))
        faults.push(message.text());
    });
    page.on(
      'request',
      (request) => new URL(request.url()).origin === new URL(url).origin || faults.push(request.url()),
    );
    onTestFinished(async () => {
      await page.close();
      expect(faults).toEqual([]);
    });
    await page.goto(url);
    return new Tab(page, url);
  }

  async signIn(account: string, secret: string): Promise<void> {
    await this.page.getByLabel('Account').fill(account);
    await this.page.getByLabel('Secret', { exact: true }).fill(secret);
    await this.page.keyboard.press('Enter');
  }

  async go(route: string): Promise<void> {
    await this.page.goto(`${this.#url}#/${route}`);
  }

  /** Waits until the text is shown. */
  async sees(text: string | RegExp, within: Page | Locator = this.page): Promise<void> {
    await within.getByText(text).first().waitFor();
  }

  /** The table rows that have all these texts. */
  row(...texts: readonly (string | RegExp)[]): Locator {
    return texts.reduce((rows, hasText) => rows.filter({ hasText }), this.page.locator('tbody tr'));
  }

  card(title: string | RegExp): Locator {
    return this.page.getByRole('region', { name: title });
  }

  button(name: string | RegExp): Locator {
    return this.page.getByRole('button', { name, exact: true });
  }

  follow(name: string): Promise<void> {
    return this.page.getByRole('link', { name, exact: true }).first().click();
  }

  get dialog(): Locator {
    return this.page.getByRole('dialog');
  }

  /** Fills the open dialog's fields by their names, and submits it. */
  async submit(label: string, fields: Readonly<Record<string, string>> = {}): Promise<void> {
    for (const [name, value] of Object.entries(fields)) {
      const field = this.dialog.locator(`[name=${name}]`);
      await (['type', 'unit'].includes(name) ? field.selectOption(value) : field.fill(value));
    }
    await this.dialog.getByRole('button', { name: label, exact: true }).click();
  }

  /** Submits the open dialog, and expects it to succeed. */
  async confirm(label: string, fields: Readonly<Record<string, string>> = {}): Promise<void> {
    await this.submit(label, fields);
    await expect.poll(() => this.dialog.allInnerTexts(), { timeout: 20_000 }).toEqual([]);
  }

  /** Checks the accessibility. With COTERIE_SCREENSHOTS=FOLDER, it also saves what the page looks like. */
  async checkLooks(name: string): Promise<void> {
    await this.checkAccessibility();
    const folder = process.env['COTERIE_SCREENSHOTS'];
    if (folder === undefined) return;
    for (const width of [360, 900, 1280]) {
      await this.page.setViewportSize({ width, height: 900 });
      await this.page.screenshot({ path: `${folder}/${name}-${width}.png` });
    }
  }

  /** Runs axe, and checks that nothing overflows: in light at desktop width, and in dark at phone width. */
  async checkAccessibility(): Promise<void> {
    if (await this.page.evaluate('typeof axe === "undefined"')) await this.page.evaluate(axeSource);
    for (const [colorScheme, width] of [
      ['dark', 360],
      ['light', 1280],
    ] as const) {
      await this.page.emulateMedia({ colorScheme });
      await this.page.setViewportSize({ width, height: 800 });
      const violations = await this.page.evaluate(`axe.run({ preload: false, resultTypes: ['violations'] })
        .then(({ violations }) => violations.map(({ id, nodes }) => id + ': ' + nodes[0].html))`);
      expect(violations, `${this.page.url()} in ${colorScheme}`).toEqual([]);
      expect(await this.page.evaluate('document.documentElement.scrollWidth'), this.page.url()).toBeLessThanOrEqual(
        width,
      );
    }
  }
}
