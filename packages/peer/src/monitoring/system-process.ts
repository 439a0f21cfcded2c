import { readdir, readFile } from 'node:fs/promises';

type Reading = readonly [name: string, help: string, value: number];

/** A file of Linux's `/proc/self`. Empty on other systems, or if it may not be read. */
const procFile = (name: string): Promise<string> => readFile(`/proc/self/${name}`, 'latin1').catch(() => '');

/**
 * Prometheus's standard process metrics, in its text format. They have no labels, because `etcdctl check datascale`
 * cannot parse any. Those that this system does not report are left out.
 */
export async function processMetricsText(): Promise<string> {
  const [status, limits, files] = await Promise.all([
    procFile('status'),
    procFile('limits'),
    readdir('/proc/self/fd').catch(() => undefined),
  ]);
  const numberAfter = (text: string, label: string): number =>
    Number(new RegExp(`^${label}\\s+(\\S+)`, 'm').exec(text)?.[1]?.replace('unlimited', String(2 ** 64)));
  const { user, system } = process.cpuUsage();
  const readings: readonly Reading[] = [
    ['cpu_seconds_total', 'User and system CPU time of all threads.', (user + system) / 1e6],
    ['start_time_seconds', 'When the process started, since the Unix epoch.', performance.timeOrigin / 1000],
    ['resident_memory_bytes', 'Resident memory.', process.memoryUsage.rss()],
    ['virtual_memory_bytes', 'Virtual memory.', numberAfter(status, 'VmSize:') * 1024],
    ['virtual_memory_max_bytes', 'The limit of virtual memory.', numberAfter(limits, 'Max address space')],
    // The listing includes its own descriptor.
    ['open_fds', 'Open file descriptors.', (files?.length ?? NaN) - 1],
    ['max_fds', 'The limit of open file descriptors.', numberAfter(limits, 'Max open files')],
  ];
  const textOf = ([suffix, help, value]: Reading): string => {
    const [name, type] = [`process_${suffix}`, suffix.endsWith('_total') ? 'counter' : 'gauge'];
    return Number.isNaN(value) ? '' : `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${name} ${value}\n`;
  };
  return readings.map(textOf).join('');
}
