/** Runs a compose file of the repository. `environment` names the project, and the file if it is not the default. */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';

const exec = promisify(execFile);
const root = resolve(import.meta.dirname, '../..');

export function composeProject(environment: NodeJS.ProcessEnv) {
  let composeCommand: readonly string[] = [];

  async function run(command: string, args: readonly string[], timeoutMs = 600_000): Promise<string> {
    const options = { cwd: root, env: environment, timeout: timeoutMs, maxBuffer: 64 << 20 };
    return (await exec(command, args, options)).stdout.trim();
  }

  async function compose(...args: string[]): Promise<string> {
    const [command, ...prefix] = composeCommand;
    return run(command!, [...prefix, ...args]);
  }

  /** Builds the image, and starts the containers without data. */
  async function start(): Promise<void> {
    await run('docker', ['info']).catch((cause: unknown) => {
      throw new Error('no Docker engine answers: start one, then run this again', { cause });
    });
    composeCommand = await run('docker', ['compose', 'version']).then(
      () => ['docker', 'compose'],
      () => ['docker-compose'],
    );
    await compose('down', '-v', '--remove-orphans');
    const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { version: string };
    await run('docker', ['build', '--network', 'host', '-t', `tidemark:${version}`, '.'], 900_000);
    await compose('up', '-d');
  }

  async function stop(): Promise<void> {
    if (process.env.KEEP_CLUSTER === undefined && composeCommand.length > 0)
      await compose('down', '-v', '--remove-orphans');
  }

  return { run, compose, start, stop, containerOf: (service: string) => compose('ps', '-q', service) };
}
