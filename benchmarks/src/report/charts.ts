import { init, type EChartsOption } from 'echarts';
import type { Row } from '../row.js';
import { labelOf, rowAt, rowsOf, systemsOf, whole, type Section } from './tables.js';

const width = 820;
const grid = { top: 76, left: 70, right: 70, bottom: 50 };
/** Without a browser, ECharts can only estimate the width of a text. This leaves space for wide fonts. */
const pixelsPerCharacter = 7;
const barPixels = 17;
/** Beyond this ratio of largest to smallest value, a linear axis would hide the small ones. */
const linearRatioMax = 100;
/** An open loop that completes less than this share of the offered rate is saturated. */
const sustainedShare = 0.95;

/** The values of one system, by category. */
export interface Series {
  readonly title: string;
  readonly color?: string;
  readonly values: readonly (number | undefined)[];
}

function render(title: string, height: number, option: EChartsOption): string {
  const chart = init(null, null, { renderer: 'svg', ssr: true, width, height });
  try {
    chart.setOption({
      animation: false,
      // An opaque background keeps the chart readable on a dark page.
      backgroundColor: '#fff',
      textStyle: { fontFamily: 'Helvetica, Arial, sans-serif' },
      title: { text: title, left: 12, top: 10, textStyle: { fontSize: 15 } },
      legend: { top: 38, left: 12, itemGap: 32 },
      grid,
      ...option,
    });
    return chart.renderToSVGString();
  } finally {
    chart.dispose();
  }
}

/** Horizontal bars as SVG. Values that need a logarithmic axis are dots, because a bar's length would mislead. */
export function barChart(
  title: string,
  unit: string,
  categories: readonly string[],
  series: readonly Series[],
): string {
  const values = series.flatMap((one) => one.values).filter((value): value is number => (value ?? 0) > 0);
  const log = Math.max(...values) / Math.min(...values) > linearRatioMax;
  const number = (n: number): string => (n < 100 ? String(Number(n.toPrecision(2))) : whole(n));
  return render(title, 130 + categories.length * (series.length + 1) * barPixels, {
    grid: { ...grid, left: 24 + pixelsPerCharacter * Math.max(...categories.map(({ length }) => length)) },
    xAxis: {
      type: log ? 'log' : 'value',
      name: log ? `${unit} (logarithmic)` : unit,
      nameLocation: 'middle',
      nameGap: 28,
    },
    yAxis: { type: 'category', data: [...categories], inverse: true, splitArea: { show: log } },
    series: series.map((one, i) => {
      const common = {
        name: one.title,
        ...(one.color === undefined ? {} : { color: one.color }),
        data: one.values.map((value) => value || '-'),
        label: {
          show: true,
          position: 'right' as const,
          formatter: ({ value }: { value: unknown }) => number(Number(value)),
        },
      };
      if (!log) return { ...common, type: 'bar', barCategoryGap: barPixels, barGap: '8%' };
      const offset = (i - (series.length - 1) / 2) * barPixels;
      return { ...common, type: 'scatter', symbolSize: 11, symbolOffset: [0, offset], itemStyle: { opacity: 1 } };
    }),
  });
}

/** Lines of `[minute, value]` as SVG. */
export function timeChart(
  title: string,
  unit: string,
  lines: readonly { readonly title: string; readonly points: readonly (readonly [number, number])[] }[],
): string {
  return render(title, 420, {
    grid: { ...grid, top: 50, right: 180 },
    legend: { orient: 'vertical', top: 50, right: 12 },
    xAxis: { type: 'value', name: 'minutes', nameLocation: 'middle', nameGap: 28 },
    yAxis: { type: 'value', name: unit, nameLocation: 'middle', nameGap: 50 },
    series: lines.map(({ title: name, points }, at) => ({
      type: 'line',
      name,
      symbol: 'none',
      // The palette has nine colors.
      lineStyle: { type: at < 9 ? 'solid' : 'dashed' },
      data: points.map((point) => [...point]),
    })),
  });
}

function openLoopChart(rows: readonly Row[]): string {
  const axis = { nameLocation: 'middle', nameGap: 32 } as const;
  const saturated = (row: Row): boolean => row.opsPerSec < sustainedShare * (row.offeredPerSec ?? 0);
  return render('Put latency against throughput (triangles: offered rate not sustained)', 400, {
    xAxis: { ...axis, type: 'value', name: 'completed puts per second' },
    yAxis: { ...axis, type: 'log', name: 'p99 latency in ms (logarithmic)', nameGap: 45 },
    series: systemsOf(rows).map(({ name, title, color }) => ({
      type: 'line',
      name: title,
      color,
      symbol: 'circle',
      symbolSize: 9,
      data: rows
        .filter((row) => row.system === name && row.opsPerSec > 0)
        .map((row) => ({
          value: [row.opsPerSec, row.p99Us / 1000],
          ...(saturated(row) ? { symbol: 'triangle', symbolSize: 13 } : {}),
        })),
    })),
  });
}

/** The chart of a section, as SVG. */
export function sectionChart(all: readonly Row[], section: Section): string {
  // The floor is no store, and would dwarf the others.
  const rows = rowsOf(all, section).filter(({ system }) => system !== 'floor');
  if (section.id === 'open') return openLoopChart(rows);
  const labels = [...new Set(rows.map(labelOf))];
  const seriesOf = (figure: (row: Row) => number): Series[] =>
    systemsOf(rows).map(({ name, title, color }) => ({
      title,
      color,
      values: labels.map((label) => rowAt(rows, label, name)).map((row) => row && figure(row)),
    }));
  if (section.id === 'watches') {
    const series = seriesOf((row) => row.p50Us / 1000);
    return barChart('From a put to its last delivery (lower is better)', 'median ms', labels, series);
  }
  const series = seriesOf((row) => row.opsPerSec);
  return barChart(`${section.title}: throughput (higher is better)`, 'operations per second', labels, series);
}
