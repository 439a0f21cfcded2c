import { testVisibleMistakes } from './safe-starts/suite.js';

testVisibleMistakes();
