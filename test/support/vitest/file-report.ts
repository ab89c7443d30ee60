/** A Vitest reporter that appends each file's times and failures to the lists with which .ci/run ends. */
import { appendFileSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Reporter, SerializedError, TestModule } from 'vitest/node';
import { fingerprintOf, UNHANDLED } from '../../ci/costs.ts';

/** The error of a failed command has the command in its first line, and the cause after that. */
const MESSAGE_LINES = 12;

export class FileReport implements Reporter {
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
    mkdirSync(directory, { recursive: true });
  }

  onTestModuleEnd(module: TestModule): void {
    // Some steps repeat a file in another setting, which has another cost.
    const file = `${module.relativeModuleId} (${process.env.TIDEMARK_TEST_STEP ?? module.project.name})`;
    const { duration, collectDuration } = module.diagnostic();
    const { cpuMs } = module.meta() as { cpuMs?: number };
    const cpu = cpuMs === undefined || !module.ok() ? '-' : seconds(cpuMs);
    const fingerprint = fingerprintOf(readFileSync(module.moduleId, 'utf8'));
    this.#append('files.tsv', `${seconds(duration + collectDuration)}\t${cpu}\t${file}\t${fingerprint}`);
    for (const suite of [module, ...module.children.allSuites()])
      for (const error of suite.errors()) this.#fail(file, error);
    for (const test of module.children.allTests('failed'))
      this.#fail(`${file} > ${test.fullName}`, test.result().errors?.[0]);
  }

  onTestRunEnd(_modules: unknown, unhandled: readonly SerializedError[]): void {
    for (const error of unhandled) this.#fail(UNHANDLED, error);
  }

  #fail(what: string, error: SerializedError | undefined): void {
    const lines = String(error?.message).trim().split('\n').slice(0, MESSAGE_LINES);
    this.#append('failed-tests.txt', `${what}: ${lines.join('\n    ')}`);
  }

  #append(name: string, line: string): void {
    appendFileSync(join(this.#directory, name), `${line}\n`);
  }
}

function seconds(ms: number): string {
  return (ms / 1_000).toFixed(1);
}
