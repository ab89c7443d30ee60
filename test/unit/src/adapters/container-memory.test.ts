import { expect, it } from 'vitest';
import { cgroupLimitBytes } from '../../../../src/adapters/container-memory.ts';

const NONE = '9223372036854771712\n';

it.each<[string, string | null, Record<string, string>, number]>([
  [
    'a parent in version 1',
    '5:cpu:/\n4:memory:/pod/app\n0::/\n',
    { 'memory/pod/app/memory.limit_in_bytes': NONE, 'memory/pod/memory.limit_in_bytes': '500\n' },
    500,
  ],
  [
    'a parent that the container cannot see',
    '4:cpu,memory:/pod/app\n',
    { 'memory/memory.limit_in_bytes': NONE, 'memory/memory.stat': 'rss 1\nhierarchical_memory_limit 400\n' },
    400,
  ],
  [
    'the lowest of several in version 2',
    '0::/slice/pod/app\n',
    { 'slice/pod/app/memory.max': 'max\n', 'slice/pod/memory.max': '900\n', 'slice/memory.high': '300\n' },
    300,
  ],
  ['no limit', '0::/\n', { 'memory.max': 'max\n' }, Number.POSITIVE_INFINITY],
  ['no cgroups', null, {}, Number.POSITIVE_INFINITY],
])('finds %s', (_, groups, files, limit) => {
  const read = (path: string) =>
    path === '/proc/self/cgroup' ? groups : (files[path.replace('/sys/fs/cgroup/', '')] ?? null);
  expect(cgroupLimitBytes(read)).toBe(limit);
});
