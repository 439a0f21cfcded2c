import { expect, test } from 'vitest';
import { countedNamespacesMax, countsKeptMs, QueueMeter } from '../src/metrics/recipe-meter.js';

test('a namespace that is no longer counted leaves the sum', () => {
  const meter = new QueueMeter();
  meter.recordCounts('kept/', { waiting: 1 }, 1, 0);
  meter.recordCounts('deleted/', { waiting: 10 }, 1, 0);
  meter.recordCounts('kept/', { waiting: 2 }, 2, countsKeptMs - 1);
  expect(meter.counts).toEqual({ waiting: 12 });
  meter.recordCounts('new/', { waiting: 100 }, 3, countsKeptMs);
  expect([meter.counts, meter.countsRevision]).toEqual([{ waiting: 102 }, 3]);
});

test('the number of counted namespaces is limited, and empty queues do not use it up', () => {
  const meter = new QueueMeter();
  meter.recordCounts('backlog/', { waiting: 5 }, 1, 0);
  for (let n = 0; n <= countedNamespacesMax; n++) meter.recordCounts(`${n}/`, { waiting: 0 }, 1, 0);
  expect(meter.counts).toEqual({ waiting: 5 });
  for (let n = 0; n <= countedNamespacesMax; n++) meter.recordCounts(`${n}/`, { waiting: 1 }, 1, 0);
  expect(meter.counts).toEqual({ waiting: countedNamespacesMax });
});
