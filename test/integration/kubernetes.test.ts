/** Submits the manifests of docs/kubernetes to a real API server and scheduler. No pod runs, because there are no machines. */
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
  ['etcd', 'kube-apiserver', 'kube-scheduler', 'kubectl'].some((name) => spawnSync(name, ['--help']).error);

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
        // No controller creates service accounts, or finds that a machine is ready.
        'disable-admission-plugins': 'ServiceAccount,TaintNodesByCondition',
      });
      await eventually(() => kubectl('get', '--raw=/readyz'), { interval: 1_000 });
      await kubectl('create', 'namespace', 'tidemark');
      const cluster = { server: `https://127.0.0.1:${port}`, 'certificate-authority': 'certs/apiserver.crt' };
      const config = {
        clusters: [{ name: 'test', cluster }],
        users: [{ name: 'test', user: { token: TOKEN } }],
        contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
        'current-context': 'test',
      };
      await writeFile(join(directory, 'config.json'), JSON.stringify(config));
      start('kube-scheduler', { kubeconfig: 'config.json', 'leader-elect': 'false', 'secure-port': 0 });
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

    /** Stands in for the controller: creates the pods of the StatefulSets, without their disks. */
    async function createStoragePods(manifests: string): Promise<void> {
      await kubectl('delete', 'pods', '--all', '--force');
      await kubectl('apply', '--validate=strict', '-k', manifests);
      const { items } = JSON.parse((await kubectl('get', 'statefulsets', '-o=json')).stdout) as {
        items: { metadata: { name: string }; spec: { template: { metadata: object; spec: object } } }[];
      };
      const volumes = ['data', 'certs'].map((name) => ({ name, emptyDir: {} }));
      await create(
        items.flatMap(({ metadata: { name }, spec: { template } }) =>
          [0, 1].map((number) => ({
            kind: 'Pod',
            metadata: { ...template.metadata, name: `${name}-${number}` },
            spec: { ...template.spec, volumes },
          })),
        ),
      );
    }

    async function addMachines(zone: string, count: number): Promise<void> {
      const machines = Array.from({ length: count }, (_, number) => `${zone}-${number}`);
      await create(
        machines.map((name) => ({
          kind: 'Node',
          metadata: { name, labels: { 'topology.kubernetes.io/zone': zone, 'kubernetes.io/hostname': name } },
          status: { allocatable: { cpu: '8', memory: '32Gi', pods: '100' } },
        })),
      );
    }

    async function create(objects: readonly object[]): Promise<void> {
      const items = objects.map((object) => ({ apiVersion: 'v1', ...object }));
      await writeFile(
        join(directory, 'list.json'),
        JSON.stringify({ apiVersion: 'v1', kind: 'List', items }),
      );
      await kubectl('create', '-f', 'list.json');
    }

    /** Returns the real zone of each pod in the order of their names, or '-' if the scheduler has refused it. */
    async function zonesOfPods(): Promise<string> {
      const each = '{.spec.nodeName}{.status.conditions[0].reason}';
      const { stdout } = await kubectl('get', 'pods', `-o=jsonpath={range .items[*]}${each} {end}`);
      return stdout.replace(/-\d /g, '').replaceAll('Unschedulable ', '-');
    }

    it('gives each pair of storage pods a zone of its own, except in a trial', async () => {
      const placed = (pattern: RegExp) =>
        eventually(async () => expect(await zonesOfPods()).toMatch(pattern), { interval: 500 });
      await addMachines('a', 6);
      await createStoragePods(`${MANIFESTS}-trial`);
      await placed(/^a{6}$/);
      await createStoragePods(MANIFESTS);
      await placed(/^(?=.{6}$)(--)*aa(--)*$/);
      await addMachines('b', 2);
      await addMachines('c', 2);
      await placed(/^(\w)\1(?!\1)(\w)\2(?!\1|\2)(\w)\3$/);
    });
  },
);
