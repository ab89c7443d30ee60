/** Starts and stops the features of a compute node, and passes the node's events on to them. */
import { assert } from '../src/base/assert.ts';
import type { FeatureHost, FeatureParts, NodeFeature, RunningFeature, UsageHooks } from './node-feature.ts';
import type { FailoverCause } from './peers/messages.ts';

export interface PreparedFeatures {
  readonly parts: Partial<FeatureParts>;
  readonly running: RunningFeature[];
}

/** Returns a hook that at most one feature has. */
export function providedBy<Provider, Hook extends keyof Provider>(
  features: readonly Provider[],
  hook: Hook,
): Provider[Hook] | undefined {
  const providers = features.filter((feature) => feature[hook] !== undefined);
  assert(providers.length <= 1, `only one feature provides ${String(hook)}`);
  return providers[0]?.[hook];
}

export class RunningFeatures {
  readonly #all: RunningFeature[];
  usage: UsageHooks | undefined;

  constructor(prepared: readonly RunningFeature[]) {
    this.#all = [...prepared];
  }

  get all(): readonly RunningFeature[] {
    return this.#all;
  }

  start(features: readonly NodeFeature[], host: FeatureHost): void {
    for (const feature of features) if (feature.start !== undefined) this.#all.push(feature.start(host));
    this.usage = providedBy(this.#all, 'usage');
  }

  onArrival(volume: string, cause: FailoverCause): void {
    for (const feature of this.#all) feature.onArrival?.(volume, cause);
  }

  async stop(): Promise<void> {
    for (const feature of this.#all.toReversed()) await feature.stop?.();
  }

  async onClosing(): Promise<void> {
    await Promise.all(this.#all.map((feature) => feature.onClosing?.()));
  }

  async close(): Promise<void> {
    await Promise.all(this.#all.map((feature) => feature.close?.()));
  }
}
