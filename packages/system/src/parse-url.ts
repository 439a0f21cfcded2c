/**
 * Parses a URL, or returns undefined. Node.js 20 lacks `URL.parse`, and its `URL.canParse` starts to refuse host names
 * such as `münchen` once the calling code is optimized.
 */
export function parseUrl(text: string, base?: string): URL | undefined {
  try {
    return new URL(text, base);
  } catch {
    return undefined;
  }
}
