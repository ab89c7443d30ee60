/** Submits the manifests of docs/kubernetes to a real API server. No pod runs, because there are no machines. */
import { type ChildProcess, execFile, spawn, spawnSync } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { freePort } from '../support/network/free-port.ts';
import { eventually } from '../support/until.ts';

const MANIFESTS = join(import.meta.dirname, '../../docs/kubernetes');
const TOKEN = 'token-of-this-test';
// Continuous integration has installed the programs, so their absence fails there.
const isSkipped =
  process.env.CI !== 'true' &&
  ['etcd', 'kube-apiserver', 'kubectl'].some((name) => spawnSync(name, ['--help']).error);

describe.skipIf(isSkipped)(
  'Kubernetes (skipped where etcd, kube-apiserver or kubectl is not installed)',
  () => {
    const children: ChildProcess[] = [];
    let directory: string;
    let port: number;

    async function kubectl(...args: string[]) {
      const access = [
        `--server=https://127.0.0.1:${port}`,
        `--token=${TOKEN}`,
        '--certificate-authority=certs/apiserver.crt',
      ];
      const env = { PATH: process.env.PATH, HOME: directory };
      return promisify(execFile)('kubectl', [...access, '--namespace=tidemark', ...args], {
        cwd: directory,
        env,
      });
    }

    beforeAll(async () => {
      directory = await mkdtemp(join(tmpdir(), 'tidemark-kubernetes-'));
      const [client, peer] = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`];
      port = await freePort();
      const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
      await writeFile(join(directory, 'key.pem'), privateKey.export({ type: 'sec1', format: 'pem' }));
      await writeFile(join(directory, 'tokens.csv'), `${TOKEN},admin,1,system:masters\n`);
      const start = (name: string, flags: Record<string, string | number>) => {
        const args = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
        children.push(spawn(name, args, { cwd: directory, stdio: 'ignore' }));
      };
      start('etcd', {
        'listen-client-urls': client,
        'advertise-client-urls': client,
        'listen-peer-urls': peer,
        'initial-advertise-peer-urls': peer,
        'initial-cluster': `default=${peer}`,
      });
      start('kube-apiserver', {
        'etcd-servers': client,
        'bind-address': '127.0.0.1',
        'advertise-address': '127.0.0.1',
        'endpoint-reconciler-type': 'none',
        'secure-port': port,
        'cert-dir': 'certs',
        'token-auth-file': 'tokens.csv',
        'service-account-issuer': 'https://127.0.0.1',
        'service-account-key-file': 'key.pem',
        'service-account-signing-key-file': 'key.pem',
        'service-cluster-ip-range': '10.0.0.0/24',
      });
      await eventually(() => kubectl('get', '--raw=/readyz'), { interval: 1_000 });
      await kubectl('create', 'namespace', 'tidemark');
    });

    afterAll(async () => {
      for (const child of children) child.kill('SIGKILL');
      await rm(directory, { recursive: true, force: true, maxRetries: 5 });
    });

    it('accepts the example, and applying it again does not undo what the autoscaler did', async () => {
      const { stdout, stderr } = await kubectl('apply', '--validate=strict', '-k', MANIFESTS);
      expect(stderr).toBe('');
      expect(stdout).toContain('horizontalpodautoscaler.autoscaling/compute created');
      const target = await kubectl(
        'get',
        'hpa/compute',
        '-o=jsonpath={.spec.scaleTargetRef.kind}/{.spec.scaleTargetRef.name}',
      );
      await kubectl('scale', target.stdout, '--replicas=5');
      await kubectl('apply', '-k', MANIFESTS);
      const path = '{.spec.replicas} {.spec.template.spec.containers[0].resources.requests.cpu}';
      expect((await kubectl('get', target.stdout, `-o=jsonpath=${path}`)).stdout).toBe('5 1');
    });
  },
);
