import type { VNode } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import uPlot from 'uplot';
import type { Sample } from '../../src/protocol.js';
import { time } from '../format.js';

interface ChartProps {
  readonly samples: readonly Sample[];
  /** The labels of two series, by their fields. */
  readonly series: Partial<Record<keyof Sample, string>>;
  readonly unit: string;
}

const height = 170;
const spanSecondsMin = 30;
const numberText = (value: number): string => value.toLocaleString('en', { maximumSignificantDigits: 3 });

/** A line chart. Its legend shows the latest values, or those under the pointer. */
export function Chart({ samples, series, unit }: ChartProps): VNode {
  const holder = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  useEffect(() => {
    const element = holder.current!;
    const chart = (plot.current = new uPlot(optionsOf(element, series, unit), [[], [], []], element));
    const resize = new ResizeObserver(() => chart.setSize({ width: element.clientWidth, height }));
    resize.observe(element);
    return () => {
      resize.disconnect();
      chart.destroy();
    };
  }, []);
  useEffect(() => {
    const lines = (Object.keys(series) as (keyof Sample)[]).map((field) => samples.map((each) => each[field]));
    plot.current?.setData([samples.map(({ at }) => at / 1000), ...lines]);
  }, [samples]);
  return (
    <div class="chart">
      <div ref={holder} />
    </div>
  );
}

function optionsOf(element: HTMLElement, series: ChartProps['series'], unit: string): uPlot.Options {
  // A canvas cannot use CSS variables. These properties of the element resolve them, at each redraw.
  const color = (property: string) => (): string => getComputedStyle(element).getPropertyValue(property);
  const axis = { stroke: color('color'), font: '11px system-ui, sans-serif', ticks: { show: false } };
  const grid = { stroke: color('border-top-color'), width: 1 };
  const lines = Object.values(series).map((label, at): uPlot.Series => ({
    label,
    width: 2,
    points: { show: false },
    stroke: color(at === 0 ? 'border-left-color' : 'border-right-color'),
    value: (chart, value: number | null, index, hovered) => {
      const shown = hovered === null ? chart.data[index]?.at(-1) : value;
      return shown === null || shown === undefined ? '–' : `${numberText(shown)} ${unit}`;
    },
  }));
  return {
    width: element.clientWidth,
    height,
    cursor: { drag: { x: false, y: false }, y: false },
    padding: [10, 24, 0, 0],
    scales: {
      x: { range: (_, min, max) => [Math.min(min, max - spanSecondsMin), max] },
      y: { range: (_, _min, max) => [0, (max || 1) * 1.15] },
    },
    axes: [
      {
        ...axis,
        grid: { show: false },
        size: 28,
        space: 80,
        values: (_, ticks) => ticks.map((each) => time(each * 1000)),
      },
      { ...axis, grid, size: 48, values: (_, ticks) => ticks.map(numberText) },
    ],
    series: [
      { label: 'Time', value: (_, value: number | null) => (value === null ? 'now' : time(value * 1000)) },
      ...lines,
    ],
  };
}
