/**
 * Previews as users run them: the installed package, two compute nodes and tokens. Commands go to the node that is not
 * the volumes' primary. The workflow is the one in docs/guides/previews.md.
 */
import { execFile, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { runInNewContext } from 'node:vm';
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { installPackage } from '../../../support/processes/installed-package.ts';
import { RealCluster } from '../../../support/processes/real-cluster.ts';
import { type ReplicaProcess, startReplicaProcess } from '../../../support/clients/replica-process.ts';
import { TokenMaker } from '../../../support/clients/token-maker.ts';

const ROOT = resolve(import.meta.dirname, '../../../..');
const ADMINISTRATOR = 'the-administrator';
const SECRET = 'zq7secret';
/** Stands in for `gh api` on the comments of pull request 12, each of which is a file. */
const GH = `#!/bin/bash -e
case "$*" in
  'api repos/acme/shop/issues/12/comments --paginate --jq '*) jq -s "$5" comments/*; exit;;
  'api repos/acme/shop/issues/12/comments --method POST --field body=@'*) id=$(($(ls comments | wc -l) + 1));;
  'api repos/acme/shop/issues/comments/'*' --method PATCH --field body=@'*) id=$(basename "$2");;
  *) exit 1;;
esac
jq -Rs "{id: $id, user: {login: \\"github-actions[bot]\\"}, body: .}" "\${6#body=@}" > "comments/$id"
`;
const page = readFileSync(join(ROOT, 'docs/guides/previews.md'), 'utf8');
const blockOf = (language: string) => page.split(`\`\`\`${language}\n`)[1]!.split('```')[0]!;
const folder = mkdtempSync(join(tmpdir(), 'tidemark-previews-'));
let maker: TokenMaker;
let cluster: RealCluster;
let replicas: ReplicaProcess;
let ci: string;

function save(path: string, text: string) {
  mkdirSync(dirname(join(folder, path)), { recursive: true });
  writeFileSync(join(folder, path), text, { mode: 0o755 });
}

beforeAll(async () => {
  const { main } = installPackage(join(folder, 'node_modules/tidemark'));
  save('bin/tidemark', `#!/bin/sh\nexec "${process.execPath}" "${main}" "$@"\n`);
  save('bin/npx', '#!/bin/sh\nexec "$@"\n');
  save('bin/gh', GH);
  save('db/mask.sql', blockOf('sql'));
  save(
    'db/migrations/1_plan.sql',
    "ALTER TABLE users ADD plan; UPDATE users SET plan = 'free' WHERE id <= 2",
  );
  save('.github/workflows/preview.yml', blockOf('yaml'));

  maker = await TokenMaker.start();
  const environment = {
    TIDEMARK_AUTH_TOKEN: ADMINISTRATOR,
    TIDEMARK_AUTH_KEYS: maker.path,
    TIDEMARK_BACKUP: join(folder, 'backup'),
    TIDEMARK_BACKUP_VOLUMES: 'pr-masked,pr-updated',
  };
  cluster = await RealCluster.start({ separate: [], environment, releaseOf: () => main });
  await cluster.startCompute('compute-2');
  replicas = startReplicaProcess();
  ci = (await shell(`${/^tidemark token create .*/m.exec(page)![0]} --key ${savedKey()}`)).trim();
  const client = connect('main', ADMINISTRATOR, 'compute-1');
  await client.executeMultiple(`
    CREATE TABLE users(id INTEGER PRIMARY KEY, name, email UNIQUE); CREATE TABLE sessions(token);
    CREATE VIRTUAL TABLE search USING fts5(name, content=users, content_rowid=id);
    WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 40)
      INSERT INTO users SELECT i, '${SECRET}', '${SECRET}' || i FROM n;
    INSERT INTO sessions SELECT replace(hex(zeroblob(100)), '0', name) FROM users;
    INSERT INTO search(search) VALUES ('rebuild'); ANALYZE`);
  client.close();
});

afterAll(async () => {
  await replicas?.stop();
  const crashes = cluster?.crashes;
  await cluster?.destroy();
  await maker?.close();
  rmSync(folder, { recursive: true });
  expect(crashes).toEqual([]);
});

function savedKey() {
  save('token.key', String(maker.keys.privateKey.export({ type: 'pkcs8', format: 'pem' })));
  return 'token.key';
}

async function shell(script: string, token = ci) {
  const env = {
    ...process.env,
    PATH: `${join(folder, 'bin')}:${process.env.PATH}`,
    TIDEMARK_URL: cluster.url('compute-2'),
    TIDEMARK_AUTH_TOKEN: token,
    NUMBER: '12',
    GITHUB_REPOSITORY: 'acme/shop',
  };
  const { stdout, stderr } = await promisify(execFile)('bash', ['-ec', script], { cwd: folder, env });
  return stdout + stderr;
}

const connect = (volume: string, authToken = ci, node = 'compute-2', scheme = 'http') =>
  createClient({ url: `${cluster.url(node).replace('http', scheme)}/${volume}/`, authToken });

async function query(volume: string, sql: string, token = ci, node = 'compute-2') {
  const client = connect(volume, token, node);
  return (await client.execute(sql).finally(() => client.close())).rows.map((row) => row[0]);
}

const request = (path: string, body?: object, token = ci, node = 'compute-2') =>
  fetch(`${cluster.url(node)}/${path}`, {
    headers: { authorization: `Bearer ${token}` },
    ...(body && { method: 'POST', body: JSON.stringify(body) }),
  });

async function replicaOf(volume: string) {
  const path = join(folder, `${volume}-replica.db`);
  const config = { url: `file:${path}`, syncUrl: `${cluster.url('compute-2')}/${volume}/`, authToken: ci };
  const replica = await replicas.clients.make('createClient', config);
  await replica.call('sync');
  return { replica, path };
}

/** Runs the workflow's steps for an event of a pull request. */
async function runWorkflow(action: string) {
  for (const step of blockOf('yaml').split(/^ {6}- /m)) {
    const condition = /^ +if: github\.event\.action (!=|==) '(\w+)'$/m.exec(step);
    if (condition === null || (condition[1] === '==') !== (condition[2] === action)) continue;
    await shell(step.split(/^ +run: \|?/m)[1]!);
  }
}

it.skipIf(spawnSync('actionlint', ['-version']).status !== 0)(
  'has a workflow that actionlint accepts',
  () => {
    const { stdout, status } = spawnSync('actionlint', ['.github/workflows/preview.yml'], { cwd: folder });
    expect([String(stdout), status]).toEqual(['', 0]);
  },
);

it.each([
  ['ann', 'acme/shop', true],
  ['ann', 'ann/shop', false],
  ['dependabot[bot]', 'acme/shop', false],
])('runs the workflow only with its secret: %s in %s', (actor, from, isRun) => {
  const github = {
    actor,
    repository: 'acme/shop',
    event: { pull_request: { head: { repo: { full_name: from } } } },
  };
  expect(runInNewContext(/^ {4}if: (.*)/m.exec(blockOf('yaml'))![1]!, { github })).toBe(isRun);
});

it.skipIf(!process.env.CI && spawnSync('jq', ['--version']).status !== 0)(
  'resets, migrates, comments and drops, as the workflow says',
  async () => {
    const post = (id: number, login: string, body: string) =>
      save(`comments/${id}`, JSON.stringify({ id, user: { login }, body }));
    const comments = () =>
      readdirSync(join(folder, 'comments'))
        .sort()
        .map((id) => JSON.parse(readFileSync(join(folder, 'comments', id), 'utf8')).body);
    const quotation = '<!-- tidemark-preview --> is the marker';
    post(1, 'ann', quotation);
    post(2, 'github-actions[bot]', 'coverage');
    await runWorkflow('opened');
    post(3, 'github-actions[bot]', `${comments()[2]} outdated`);
    post(4, 'github-actions[bot]', 'bundle size');
    await query('pr-12', 'DELETE FROM users');
    await request('-/volumes/pr-12/failover', { to: 'compute-1' });
    await runWorkflow('synchronize');
    expect(await query('pr-12', 'SELECT email FROM users WHERE plan NOT NULL')).toEqual([
      'user1@example.com',
      'user2@example.com',
    ]);
    const comment = readFileSync(join(folder, 'comment.md'), 'utf8');
    expect(comments()).toEqual([quotation, 'coverage', comment, 'bundle size']);
    expect(comment).toContain('+ CREATE TABLE users(id INTEGER PRIMARY KEY, name, email UNIQUE, plan)');
    expect(comment).toContain('| `users` | 0 | 2 | 0 |');
    expect(comment).not.toMatch(/example\.com|free/);
    await runWorkflow('closed');
    await expect(query('pr-12', 'SELECT 1')).rejects.toThrow(/no volume/);
  },
);

it('serves the clients of both nodes throughout resets, and their tokens and replicas afterwards', async () => {
  const body = { source: 'main', name: 'pr-busy', reset: true };
  const branch = await maker.token([
    { volumes: 'main', role: 'read' },
    { volumes: 'pr-busy', role: 'branch' },
  ]);
  const writer = await maker.token([
    { volumes: 'main', role: 'read' },
    { volumes: 'pr-busy', role: 'schema' },
  ]);
  expect(await shell('tidemark clone main pr-busy --reset', branch)).toContain('pr-busy is a clone of main');
  await query('pr-busy', 'CREATE TABLE mine(a)', writer, 'compute-1');
  await request('-/volumes/pr-busy/snapshots', { name: 'before' }, branch);
  const { replica } = await replicaOf('pr-busy');
  expect((await request('-/clones', body, writer)).status).toBe(403);
  expect((await request('-/clones', { ...body, expiresInMs: 1_000 }, branch)).status).toBe(403);
  expect((await request('-/clones', { ...body, mask: 'DELETE FROM users' }, branch)).status).toBe(400);

  let isOver = false;
  const clients = ['compute-1', 'compute-2'].flatMap((node) =>
    ['http', 'ws'].map(async (scheme) => {
      const client = connect('pr-busy', writer, node, scheme);
      while (!isOver) {
        await client.execute("INSERT INTO sessions VALUES ('new')");
        expect((await client.execute('SELECT count(*) FROM users')).rows[0]![0]).toBe(40);
      }
      client.close();
    }),
  );
  const resets = (async () => {
    expect(await shell('tidemark clone main pr-busy --reset --yes', branch)).toContain('pr-busy was reset');
    const racing = ['compute-1', 'compute-2', 'compute-2'].map((node) =>
      request('-/clones', body, branch, node),
    );
    for (const response of await Promise.all(racing))
      expect(await response.json()).toMatchObject({ wasReset: true });
  })().finally(() => {
    isOver = true;
  });
  await Promise.all([resets, ...clients]);

  const tables = "SELECT count(*) FROM sqlite_schema WHERE name = 'mine'";
  expect([await query('pr-busy', tables, writer), await query('pr-busy@before', tables, writer)]).toEqual([
    [0],
    [1],
  ]);
  await replica.call('sync');
  expect((await replica.call('execute', tables)).rows[0][0]).toBe(0);
});

/** Returns the routes by which the secret can be reached in a volume whose first point in time is `startLsn`. */
async function leaksOf(volume: string, startLsn: number) {
  const start = `${volume}@lsn:${startLsn}`;
  const bytesAt = async (path: string, body?: object) => {
    const response = await request(path, body);
    expect(response.status, path).toBe(200);
    return Buffer.from(await response.arrayBuffer());
  };
  const routes: Record<string, () => Promise<unknown>> = {
    'time travel': () => query(start, 'SELECT email FROM users'),
    // The log shows no values itself. It names the commits, whose rows a diff shows.
    log: async () => {
      const log = String(await bytesAt(`-/volumes/${volume}/log`));
      const diffs = [...log.matchAll(/"lsn":(\d+)/g)].map(([, lsn]) =>
        bytesAt('-/diff', { from: start, to: `${volume}@lsn:${lsn}` }),
      );
      expect(diffs.length).toBeGreaterThan(0);
      return [log, ...(await Promise.all(diffs))];
    },
    'change stream': async () => {
      let text = '';
      for await (const chunk of (await request(`-/volumes/${volume}/changes?from=lsn:${startLsn}`)).body!) {
        text += Buffer.from(chunk);
        if (text.includes('the-last-row')) return text;
      }
      throw new Error(text);
    },
    'full-text index': async () =>
      (await query(volume, `SELECT rowid FROM search('${SECRET}')`)).length > 0 ? SECRET : '',
    export: async () => {
      await shell(`tidemark export ${volume} ${volume}.db`);
      return readFileSync(join(folder, `${volume}.db`));
    },
    'embedded replica': async () => {
      const { path } = await replicaOf(volume);
      return [readFileSync(path), readFileSync(`${path}-wal`, { flag: 'a+' })];
    },
    backup: async () => {
      await expect
        .poll(async () => (await request(`-/volumes/${volume}/backup`, {})).json())
        .toEqual({ isCurrent: true });
      await shell(`tidemark restore ${join(folder, 'backup')} ${volume} --file ${volume}-restored.db`);
      return readFileSync(join(folder, `${volume}-restored.db`));
    },
  };
  await query(volume, "INSERT INTO sessions VALUES ('the-last-row')");
  const leaks = [];
  for (const [route, reach] of Object.entries(routes))
    if (String(await reach()).includes(SECRET)) leaks.push(route);
  return { leaks, routes: Object.keys(routes) };
}

it('shows a masked value by no route, whereas a clone that is masked with UPDATE shows it by all', async () => {
  const masked = JSON.parse(await shell('tidemark clone main pr-masked --mask db/mask.sql --json'));
  const updated = JSON.parse(await shell('tidemark clone main pr-updated --json'));
  const client = connect('pr-updated', ci, 'compute-1');
  await client.executeMultiple(blockOf('sql'));
  client.close();
  const emails = 'SELECT email FROM users';
  expect(await query('pr-masked', emails, ci, 'compute-1')).toEqual(await query('pr-updated', emails));

  const { leaks, routes } = await leaksOf('pr-updated', updated.startLsn);
  expect(leaks).toEqual(routes);
  expect(masked.warnings).toEqual([]);
  expect((await leaksOf('pr-masked', masked.startLsn)).leaks).toEqual([]);
  await expect(query('pr-masked@-1h', emails)).rejects.toThrow(/BEFORE_CREATION|before/);
  expect(await shell('tidemark diff main pr-masked --markdown')).toContain('| `users` | 0 | 40 | 0 |');
});
