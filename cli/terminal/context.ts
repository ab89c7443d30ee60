/** The parts of the process that commands use. They are injected, so that tests need no real process. */
import type { Readable } from 'node:stream';
import type { Target } from '../../client/remote/target.ts';
import type { KeySource } from '../../src/adapters/encryption/key-source.ts';
import type { Style } from './style.ts';

export interface OutputStream extends NodeJS.WritableStream {
  readonly isTTY?: boolean;
  readonly columns?: number;
  readonly rows?: number;
}

/** What the machine on which a command runs knows about the cluster that it belongs to, if there is one. */
export interface OwnCluster {
  /** Returns its compute nodes, with the machine's rights. Returns null if `urls` names others. */
  target(urls: string | undefined, token: string | null): Target | null;
  /** Returns the variables with which its tokens are signed, or none if `urls` names another cluster. */
  signingVariables(urls: string | undefined): Readonly<Record<string, string>>;
  /** Returns its master keys, and lets this process use the machine's credentials for object stores. */
  storeAccess(): KeySource | null;
  /** Returns lines that say why its compute nodes do not respond. */
  explainOutage(): Promise<readonly string[]>;
}

export interface CliContext {
  readonly stdin: Readable & { readonly isTTY?: boolean };
  readonly stdout: OutputStream;
  readonly stderr: OutputStream;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** The path of the `tidemark` script, for commands that start child processes. */
  readonly commandPath: string;
  /** The styles for stdout and for stderr. */
  readonly style: Style;
  readonly errorStyle: Style;
  readonly ownCluster?: OwnCluster;
  /** Sets the code that the process exits with when the command has finished. */
  setExitCode(code: number): void;
  /** From now on the command runs to its end even if its output is no longer read (`| head`). */
  finishWithoutReader(): void;
}

/** Returns a write function that applies backpressure by waiting for the stream to drain. */
export function paced(stream: NodeJS.WritableStream): (text: string) => void | Promise<void> {
  return (text) => {
    if (text === '' || stream.write(text)) return;
    return new Promise((resolve) => {
      // A reader that went away (`| head`) never drains.
      const done = (): void => {
        stream.removeListener('drain', done);
        stream.removeListener('close', done);
        stream.removeListener('error', done);
        resolve();
      };
      stream.once('drain', done);
      stream.once('close', done);
      stream.once('error', done);
    });
  };
}
