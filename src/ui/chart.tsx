/** A line chart with its legend; the legend shows the figures under the pointer, or the latest. */
import type { VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import { clock } from './format.ts';
import { WINDOW_SECONDS, type History } from './history.ts';
import { useCounter } from './requests.ts';

export interface Line {
  /** The name under which the history has the figure. */
  readonly figure: string;
  readonly label: string;
  /** 1 to 6: which of the colours. */
  readonly colour: number;
}

export interface ChartOptions {
  readonly title: string;
  readonly subtitle?: string | undefined;
  readonly lines: readonly Line[];
  readonly format: (value: number | undefined) => string;
  /** Minimum top of the vertical axis, so that noise does not look like a spike. */
  readonly topMin: number;
}

const HEIGHT_PX = 136;
const WINDOW_SECONDS_MIN = 60;
const TIME_WIDTH_PX = 50;
const SYNC = 'quorate';

export function Chart({ history, ...options }: ChartOptions & { readonly history: History }): VNode {
  const { title, subtitle, lines, format } = options;
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(null);
  const [cursor, setCursor] = useState(-1);
  const [scheme, onSchemeChange] = useCounter();
  const data = history.columns(lines.map(({ figure }) => figure));
  useLayoutEffect(() => {
    const element = container.current as HTMLElement;
    const drawn = new uPlot(uplotOptions(element, options, setCursor), data, element);
    plot.current = drawn;
    const resized = new ResizeObserver(() => drawn.setSize({ width: element.clientWidth, height: HEIGHT_PX }));
    resized.observe(element);
    const dark = matchMedia('(prefers-color-scheme: dark)');
    dark.addEventListener('change', onSchemeChange);
    return () => {
      dark.removeEventListener('change', onSchemeChange);
      resized.disconnect();
      drawn.destroy();
    };
  }, [JSON.stringify(lines), scheme]);
  useLayoutEffect(() => plot.current?.setData(data), [data[0].at(-1)]);
  return (
    <section class="card chart" aria-label={title}>
      <header>
        <h3>{title}</h3>
        <span class="muted">{subtitle}</span>
      </header>
      <div class="legend">
        {lines.map(({ label, colour }, at) => (
          <span class="entry">
            <span class={`swatch series-${colour}`} />
            <span class="label">{label}</span>
            <span class="value">{format(data[at + 1]?.at(cursor) ?? undefined)}</span>
          </span>
        ))}
      </div>
      <div class="plot" ref={container} />
    </section>
  );
}

/** `onCursor` gets the index of the row under the pointer, or -1. */
function uplotOptions(
  element: HTMLElement,
  { lines, format, topMin }: ChartOptions,
  onCursor: (index: number) => void,
): uPlot.Options {
  const style = getComputedStyle(element);
  const colour = (name: string): string => style.getPropertyValue(name).trim();
  const axis = {
    stroke: colour('--muted'),
    font: `11px ${style.fontFamily}`,
    grid: { stroke: colour('--grid'), width: 1 },
    ticks: { show: false },
  };
  const [only] = lines.length === 1 ? lines : [];
  return {
    width: element.clientWidth,
    height: HEIGHT_PX,
    padding: [8, 8, 0, 0],
    legend: { show: false },
    cursor: {
      sync: { key: SYNC },
      drag: { x: false, y: false },
      y: false,
      points: { size: 6 },
    },
    scales: {
      x: { time: true, range: (_, first, last) => windowOf(first, last) },
      y: { range: (_, _low, high) => [0, Math.max(topMin, (high ?? 0) * 1.15)] },
    },
    axes: [
      {
        ...axis,
        size: 26,
        gap: 8,
        space: 76,
        values: (plot, ticks) => ticks.map((tick) => (labelFits(plot, tick) ? clock(tick) : null)),
      },
      {
        ...axis,
        size: 62,
        gap: 6,
        space: 24,
        values: (_, ticks) => ticks.map((tick) => plain(format(tick))),
      },
    ],
    series: [
      {},
      ...lines.map((line) => ({
        stroke: colour(`--series-${line.colour}`),
        width: 1.75,
        points: { show: false },
        ...(only !== undefined && { fill: colour(`--series-${line.colour}-soft`) }),
      })),
    ],
    hooks: { setCursor: [({ cursor }) => onCursor(cursor.idx ?? -1)] },
  };
}

function windowOf(first: number | null, last: number | null): [number, number] {
  const end = last ?? Date.now() / 1000;
  const begin = Math.max(first ?? end, end - WINDOW_SECONDS);
  return [Math.min(begin, end - WINDOW_SECONDS_MIN), end];
}

/** Without zeros at the end of a fraction. */
function plain(text: string): string {
  return text.replace(/(\.\d*?)0+(?!\d)/, '$1').replace(/\.(?!\d)/, '');
}

/** Whether a tick's time label fits before the right edge of the chart. */
function labelFits(plot: uPlot, tick: number): boolean {
  return plot.over.clientWidth - plot.valToPos(tick, 'x') > TIME_WIDTH_PX / 2 - 8;
}
