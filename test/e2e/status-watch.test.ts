/** Watches the cluster of `tidemark up` while its nodes are stopped and started. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { builtPackage } from '../support/clients/built-package.ts';
import { MAIN } from '../support/processes/real-cluster.ts';
import { untilTruthy } from '../support/until.ts';

function begin(...args: string[]) {
  const child = spawn(process.execPath, [MAIN, ...args], { stdio: ['ignore', 'pipe', 'inherit'] });
  const running = { child, ended: once(child, 'close'), output: '' };
  child.stdout.on('data', (text) => {
    running.output += text;
  });
  onTestFinished(async () => {
    child.kill();
    await running.ended;
  });
  return running;
}

it('shows the lag of a stopped zone until it has caught up, and outlasts the compute node', async () => {
  await builtPackage();
  const up = begin('up', '--ephemeral', '--port=0', '--storage-processes=1');
  const [, data, url] = await untilTruthy(() =>
    /cluster in (\S+): .*?(http:\S+)\/main.*Ready/s.exec(up.output),
  );
  const run = async (...args: string[]) =>
    (await promisify(execFile)(process.execPath, [MAIN, ...args])).stdout;
  const watch = begin('status', '--watch', `--url=${url}`);
  const expectFrame = (frame: RegExp) => {
    watch.output = '';
    return expect.poll(() => watch.output).toMatch(frame);
  };

  const stopped = await run('node', 'stop', 'az3', `--data=${data}`);
  expect(stopped).toBe('Stopped az3-a and az3-b. 4 of 6 storage nodes are running, enough for writes.\n');
  await run('sql', `--url=${url}`, '-e', 'CREATE TABLE t AS SELECT 1 AS x');
  await expectFrame(/az2-b +0 +\d+ +up\n +az3 +az3-a +[1-9]\d*\+ +unreachable/);
  await run('node', 'start', 'az3', `--data=${data}`);
  await expectFrame(/az3-a +0 +\d+ +up\n +az3-b +0 +\d+ +up/);

  await run('node', 'stop', 'compute', `--data=${data}`);
  await expectFrame(/No status from the compute node/);
  await run('node', 'start', 'compute', `--data=${data}`);
  await expectFrame(/6 of 6 storage nodes reachable/);
  expect(up.output).toContain(stopped);
  watch.child.kill('SIGINT');
  expect(await watch.ended).toEqual([null, 'SIGINT']);
});
