/**
 * Tests metric formats, alert rules and scrapes of a compute node and a storage node with a real Prometheus
 * (the Debian package `prometheus`).
 */
import { execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cp, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { freePort } from '../support/network/free-port.ts';
import { postJson } from '../support/clients/raw-clients.ts';
import { RealCluster } from '../support/processes/real-cluster.ts';

const RULES = join(import.meta.dirname, '../../docs/prometheus');

function hasPrometheus(): boolean {
  try {
    execFileSync('promtool', ['--version'], { stdio: 'ignore' });
    return true;
  } catch (error) {
    // Continuous integration has installed it.
    if (process.env.CI === 'true') throw error;
    return false;
  }
}

describe.skipIf(!hasPrometheus())('Prometheus (skipped where promtool is not installed)', () => {
  const environment: Record<string, string> = {};
  let cluster: RealCluster;
  let storageUrl: string;

  beforeAll(async () => {
    cluster = await RealCluster.start({ separate: ['az1-a', 'az2-a', 'az3-a'], environment });
    const port = await freePort();
    environment.TIDEMARK_METRICS_LISTEN = `127.0.0.1:${port}`;
    storageUrl = `http://127.0.0.1:${port}`;
    await cluster.signal('az1-a', 'SIGTERM');
    await cluster.startStorage('az1-a');
    const statements = [
      'CREATE TABLE t (a)',
      'INSERT INTO t VALUES (1)',
      'SELECT * FROM t',
      'SELECT nothing',
    ];
    for (const statement of statements) await postJson(cluster.url(), { statements: [statement] });
  });

  afterAll(() => cluster?.destroy());

  it('accepts the rules, and the metrics as they are written', async () => {
    const run = promisify(execFile);
    await run('promtool', ['check', 'rules', join(RULES, 'alerts.yml')]);
    await run('promtool', ['check', 'config', '--syntax-only', join(RULES, 'prometheus.yml')]);
    for (const url of [cluster.url(), storageUrl]) {
      const text = await (await fetch(`${url}/metrics`)).text();
      const checking = run('promtool', ['check', 'metrics']);
      checking.child.stdin?.end(text);
      expect((await checking).stderr).toBe('');
    }
  });

  it('raises the alerts about repairs only when they are due', async () => {
    await promisify(execFile)('promtool', [
      'test',
      'rules',
      join(import.meta.dirname, '../support/repair-alerts.yml'),
    ]);
  });

  it('scrapes both, and its rules find what is wrong', async () => {
    const directory = join(cluster.directory, 'prometheus');
    await cp(RULES, directory, { recursive: true });
    const rules = join(directory, 'alerts.yml');
    // The test shortens the rules' waiting times.
    await writeFile(rules, (await readFile(rules, 'utf8')).replace(/^( +for:) .*$/gm, '$1 0s'));
    const jobs = [
      ['tidemark-compute', cluster.url()],
      ['tidemark-storage', storageUrl],
    ].map(
      ([name, url]) => `  - job_name: ${name}\n    static_configs: [{ targets: ['${url?.slice(7)}'] }]\n`,
    );
    const config = join(directory, 'test.yml');
    const global = 'global: { scrape_interval: 1s, evaluation_interval: 1s }\nrule_files: [alerts.yml]\n';
    await writeFile(config, `${global}scrape_configs:\n${jobs.join('')}`);
    const listen = `127.0.0.1:${await freePort()}`;
    const args = [
      `--config.file=${config}`,
      `--storage.tsdb.path=${directory}/data`,
      `--web.listen-address=${listen}`,
    ];
    const prometheus = spawn('prometheus', args, { stdio: 'ignore' });
    const query = async (
      expression: string,
    ): Promise<readonly { metric: Record<string, string>; value: [number, string] }[]> => {
      const response = await fetch(`http://${listen}/api/v1/query?query=${encodeURIComponent(expression)}`);
      return ((await response.json()) as { data: { result: [] } }).data.result;
    };
    try {
      const figure = (expression: string) => async () =>
        (await query(expression).catch(() => []))[0]?.value[1] ?? null;
      await expect.poll(figure('sum(up)')).toBe('2');
      await expect.poll(figure('sum(tidemark_statement_failures_total)')).toBe('1');
      expect(await figure('tidemark_storage_up{node="az1-a"}')()).toBe('1');
      expect(Number(await figure('sum(tidemark_statement_seconds_count)')())).toBeGreaterThanOrEqual(4);
      await expect.poll(figure('tidemark_redundancy_complete')).toBe('1');
      const lost = ['az2-a', 'az3-a'] as const;
      await Promise.all(lost.map((name) => cluster.signal(name, 'SIGKILL')));
      const alerts = async (): Promise<readonly string[]> =>
        (await query('ALERTS{alertstate="firing"}')).map(({ metric }) => metric.alertname ?? '');
      await expect.poll(alerts).toContain('TidemarkNextFailureStopsWrites');
      await expect.poll(alerts).toContain('TidemarkCopiesMissing');
      await expect.poll(figure('tidemark_fewest_copies')).toBe('4');
      await expect.poll(figure('count(tidemark_repair_blocked{cause="no-spare"})')).toBe('2');
      expect(await alerts()).not.toContain('TidemarkNoWrites');
    } finally {
      const gone = once(prometheus, 'exit');
      prometheus.kill('SIGKILL');
      await gone;
    }
  });
});
