/**
 * A fake `tidemark` command for tests of code that starts processes. It reports readiness like a node, and
 * its environment selects failures. FAKE_FAIL=code makes it fail to start, and FAKE_FAIL_TIMES=n limits that
 * to n times. FAKE_BROKEN=az1-a makes that one of several nodes fail to start.
 */
import { spawn } from 'node:child_process';
import { appendFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';

const [kind, ...flags] = process.argv.slice(2);
const flag = (name) => flags.find((text) => text.startsWith(`--${name}=`))?.slice(name.length + 3);
const name = flag('node-id') ?? 'compute';
const folder = process.env.FAKE_FOLDER;
mkdirSync(folder, { recursive: true });
appendFileSync(`${folder}/events`, `start ${name} ${process.pid}\n`);
appendFileSync(`${folder}/overrides-${name}`, `${process.env.TIDEMARK_OVERRIDE_PROTECTION};`);

const failures = `${folder}/failures-${name}`;
const failed = existsSync(failures) ? Number(readFileSync(failures, 'utf8')) : 0;
if (process.env.FAKE_FAIL !== undefined && failed < Number(process.env.FAKE_FAIL_TIMES ?? Infinity)) {
  writeFileSync(failures, String(failed + 1));
  console.error(`${name} cannot`);
  const error = { code: process.env.FAKE_FAIL, message: 'told to fail', nextStep: 'do not' };
  // The line arrives after the exit, as it can on a busy machine.
  const line = JSON.stringify({ ready: false, kind, error });
  const print = 'setTimeout(() => console.log(process.argv[1]), 50)';
  spawn(process.execPath, ['-e', print, line], { stdio: ['ignore', 'inherit', 'ignore'] });
  process.exit(1);
} else {
  const end = (reason) => {
    appendFileSync(`${folder}/events`, `end ${name} ${reason}\n`);
    process.exit(0);
  };
  if (process.env.FAKE_STUBBORN !== name) process.on('SIGTERM', () => end('SIGTERM'));
  else process.on('SIGTERM', () => {});
  process.on('SIGINT', () => end('SIGINT'));
  process.on('disconnect', () => end('disconnect'));
  console.log('not the line you want');
  console.log(JSON.stringify(readyLine()));
  setInterval(() => {}, 1_000);
}

function readyLine() {
  if (kind !== 'storage-node') {
    return { ready: true, kind, url: `http://127.0.0.1:${flag('port') === '0' ? 4321 : flag('port')}` };
  }
  const nodes = name.split(',').map((nodeId) => ({ nodeId, address: addressOf(nodeId) }));
  if (nodes.length === 1) return { ready: true, kind, ...nodes[0] };
  const broken = process.env.FAKE_BROKEN;
  const error = { code: 'CORRUPT', message: 'told to be broken', nextStep: null };
  return {
    ready: true,
    kind: 'storage-nodes',
    nodes: nodes.filter(({ nodeId }) => nodeId !== broken),
    failed: nodes.filter(({ nodeId }) => nodeId === broken).map(({ nodeId }) => ({ nodeId, error })),
  };
}

/** @param {string} nodeId */
function addressOf(nodeId) {
  return flag('nodes')
    .split(',')
    .find((entry) => entry.startsWith(`${nodeId}=`))
    ?.split('@')[1];
}
