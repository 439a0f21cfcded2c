export { coterieDriver, coterieDriver as default, type CoterieDriverOptions } from './adapters/unstorage-driver.js';
