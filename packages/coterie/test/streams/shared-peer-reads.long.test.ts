import { testAllCells } from './all-cells.js';

testAllCells('shared peer');
