/** Runs a sample of `npm run chaos -- --hosts`: one round of mixed faults and one replacement, with TLS. */
import { expect, it } from 'vitest';
import { runHosts } from '../chaos/commands/hosts.ts';

it('serves clients and keeps its guarantees through half-failures', async ({ signal, skip }) => {
  const output: string[] = [];
  const console = { progress: (line: string) => output.push(line), isVerbose: false };
  const { skipped, violations, figures } = await runHosts({ seed: 1, signal, console }, 2);
  skip(skipped.length > 0 && !process.env.CI, `NO SEPARATE HOSTS ON THIS MACHINE: ${skipped}`);
  expect([...skipped, ...violations], output.join('\n')).toEqual([]);
  expect(figures).toMatchObject({ lost: 0, duplicated: 0, invented: 0 });
  expect(Number(figures.acknowledged)).toBeGreaterThan(10);
});
