/**
 * The main thread's side of one SQL thread of an open volume: it exchanges messages and serves page requests.
 * Outgoing messages are posted once per event loop iteration; incoming ones are handled in order.
 */
import { MessageChannel, type MessagePort, type Worker } from 'node:worker_threads';
import { isGuest } from '../../src/adapters/guest.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import type { VolumeLog } from '../log/volume-log.ts';
import { type Posted, postMessages, receivedMessages } from './message-packing.ts';
import { PageService } from './page-service.ts';
import type { SharedState } from './shared-state.ts';
import type { FromWorker, ToWorker, WorkerSetup } from './worker-messages.ts';

interface EngineThreadOptions {
  readonly volume: VolumeLog;
  readonly worker: Worker;
  readonly shared: SharedState;
  readonly setup: Omit<WorkerSetup, 'shared' | 'pagePort'>;
  /** Receives the messages that the thread posted together. */
  readonly onMessages: (messages: readonly FromWorker[]) => void;
  /** Called when the thread has failed. Its messages can no longer be trusted. */
  readonly onBroken: (reason: TidemarkError) => void;
}

export class EngineThread {
  readonly shared: SharedState;
  readonly #volume: VolumeLog;
  readonly #worker: Worker;
  readonly #pagePort: MessagePort;
  readonly #pageService: PageService;
  readonly #onMessages: (messages: readonly FromWorker[]) => void;
  readonly #onBroken: (reason: TidemarkError) => void;
  readonly #stopListening: () => void;
  #outbox: ToWorker[] = [];
  #flushHandle: NodeJS.Immediate | null = null;
  #isOver = false;

  constructor({ volume, worker, shared, setup, onMessages, onBroken }: EngineThreadOptions) {
    this.#volume = volume;
    this.#worker = worker;
    this.shared = shared;
    this.#onMessages = onMessages;
    this.#onBroken = onBroken;
    const { port1, port2 } = new MessageChannel();
    this.#pagePort = port1;
    this.#pagePort.unref();
    this.#pageService = new PageService(volume, port1, shared);
    const listeners = {
      message: (posted: Posted<FromWorker>) => this.#receive(receivedMessages(posted)),
      error: (error: unknown) => onBroken(brokenError(error)),
      exit: () => onBroken(brokenError(new Error('the SQL worker has stopped'))),
    };
    for (const [event, listener] of Object.entries(listeners)) worker.on(event, listener);
    // Adding a listener makes the worker keep the process alive again.
    if (isGuest()) worker.unref();
    this.#stopListening = () => {
      for (const [event, listener] of Object.entries(listeners)) worker.off(event, listener);
    };
    const whole: WorkerSetup = { ...setup, shared: shared.buffers, pagePort: port2 };
    worker.postMessage(whole, [port2, setup.cache.port]);
  }

  send(message: ToWorker): void {
    if (this.#isOver) return;
    this.#outbox.push(message);
    this.#flushHandle ??= setImmediate(() => this.#flush());
  }

  /**
   * Detaches the thread because its volume is closed or no longer needs it. Passes the worker to `onFree` for
   * reuse, or terminates it if `onFree` is null. Resolves when the thread no longer touches the page cache.
   */
  async end(onFree: ((worker: Worker) => Promise<unknown>) | null): Promise<void> {
    if (this.#isOver) return;
    this.#isOver = true;
    this.shared.setFlag('closed', 1);
    this.shared.announcePageResponse();
    this.#stopListening();
    if (this.#flushHandle !== null) clearImmediate(this.#flushHandle);
    this.#pagePort.close();
    if (onFree !== null) {
      await onFree(this.#worker);
      return;
    }
    this.#worker.on('error', () => {});
    await this.#worker.terminate();
  }

  #flush(): void {
    this.#flushHandle = null;
    const messages = this.#outbox;
    this.#outbox = [];
    // These batches must see every commit that was acknowledged before they were called.
    this.shared.vdl = this.#volume.vdl;
    postMessages(this.#worker, messages);
  }

  #receive(messages: readonly FromWorker[]): void {
    let failure: TidemarkError | null = null;
    for (const message of messages) {
      if (message.kind === 'fetch') {
        void this.#pageService.serve(message.request, message.at, message.pages);
      } else if (message.kind === 'failed') {
        failure = brokenBy(message);
      }
    }
    // Messages posted before the failure are still valid.
    this.#onMessages(messages);
    if (failure !== null) this.#onBroken(failure);
  }
}

function brokenBy({ message, stack }: Extract<FromWorker, { readonly kind: 'failed' }>): TidemarkError {
  const cause = new Error(message);
  if (stack !== null) cause.stack = stack;
  return brokenError(cause);
}

export function brokenError(cause: unknown): TidemarkError {
  const message = cause instanceof Error ? cause.message : String(cause);
  return new TidemarkError('UNAVAILABLE', `the SQL engine crashed: ${message}`, {
    cause,
    nextStep: 'Reconnect to reopen the volume. Please report this error, and include the log.',
  });
}
