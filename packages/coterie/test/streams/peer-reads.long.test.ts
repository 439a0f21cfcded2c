import { testAllCells } from './all-cells.js';

testAllCells('peer');
