/** Defines what a tool declares, and the parameters that several tools share. */
import type { Budget } from './budget.ts';
import type { Sandbox } from './sandbox.ts';

export interface ToolCall {
  readonly sandbox: Sandbox;
  /** Every list in the result is filled through it. */
  readonly budget: Budget;
  /** Aborts when the client cancels the call, or at the time limit. */
  readonly signal: AbortSignal;
}

/** All texts are constants. Agents read them as instructions, so they never contain anything from a volume. */
export interface Tool<Input> {
  readonly description: string;
  /** The JSON Schema of each parameter. */
  readonly parameters: { readonly [Name in keyof Input]-?: object };
  readonly required?: readonly (keyof Input & string)[];
  /** `adds` creates something new, and `changes` may overwrite or delete data. */
  readonly effect: 'reads' | 'adds' | 'changes';
  run(input: Input, call: ToolCall): Promise<object>;
}

/** Declares a tool. The SDK validates each input against the parameters before `run` gets it. */
export function tool<Input>(declaration: Tool<Input>): Tool<unknown> {
  return declaration as Tool<unknown>;
}

/** Removes the optional arguments that are null or "", which many agents send for those that they do not need. */
export function withoutEmptyOptions({ parameters, required = [] }: Tool<unknown>, input: unknown): unknown {
  if (typeof input !== 'object' || input === null) return input;
  const isOptional = (name: string): boolean =>
    Object.hasOwn(parameters, name) && !required.some((other) => other === name);
  return Object.fromEntries(
    Object.entries(input).filter(([name, value]) => !(isOptional(name) && (value === null || value === ''))),
  );
}

export interface Place {
  readonly volume?: string;
  readonly at?: string;
}

export function textParameter(description: string): object {
  return { type: 'string', minLength: 1, description };
}

export function countParameter(description: string, maximum: number): object {
  return { type: 'integer', minimum: 1, maximum, description };
}

export const PLACE = {
  volume: textParameter('The name of a volume. The default is the one that list_volumes gives as "default".'),
  at: textParameter(
    'A point in time: -15m, -2h30m, 2026-11-21T10:00:00Z, lsn:123, or the name of a snapshot. The default is now.',
  ),
} as const;
