/** libSQL's native clients in a child process. Their calls block, and some failures abort the process. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';

/** An object in the child process. Await each call before making the next. */
export class RemoteObject {
  readonly #child: ChildProcess;
  readonly #id: number;

  constructor(child: ChildProcess, id: number) {
    this.#child = child;
    this.#id = id;
  }

  /** Calls a method, or reads a property. */
  // biome-ignore lint/suspicious/noExplicitAny: tests look into results of every shape
  call(member: string, ...args: unknown[]): Promise<any> {
    return this.#send({ member, args, keeps: false });
  }

  /** Calls a method that returns another object. */
  async make(member: string, ...args: unknown[]): Promise<RemoteObject> {
    return new RemoteObject(this.#child, (await this.#send({ member, args, keeps: true })) as number);
  }

  #send(message: object): Promise<unknown> {
    const child = this.#child;
    return new Promise((resolve, reject) => {
      const onExit = (): void => reject(new Error("the client's process has ended"));
      child.once('exit', onExit);
      child.once('message', ({ value, error }: { value?: unknown; error?: { message: string } }) => {
        child.off('exit', onExit);
        if (error === undefined) resolve(value);
        else reject(Object.assign(new Error(error.message), error));
      });
      child.send({ object: this.#id, ...message });
    });
  }
}

export interface ReplicaProcess {
  /** Has `createClient(config)` of `@libsql/client`, and `database(path, options)` of `libsql`. */
  readonly clients: RemoteObject;
  stop(): Promise<void>;
}

export function startReplicaProcess(environment: Readonly<Record<string, string>> = {}): ReplicaProcess {
  const child = fork(join(import.meta.dirname, 'replica-process.mjs'), {
    env: { ...process.env, ...environment },
    execArgv: [],
    serialization: 'advanced',
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  });
  const exited = once(child, 'exit');
  const stop = async (): Promise<void> => {
    child.kill('SIGKILL');
    await exited;
  };
  return { clients: new RemoteObject(child, 0), stop };
}
