import { testOmittedSettings } from './safe-starts/suite.js';

testOmittedSettings();
