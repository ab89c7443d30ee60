/**
 * Lets the requests of one event loop iteration start together. Promises then take them through each layer one after
 * another, while its code is in the processor's caches, and a small request's body has arrived before it is wanted.
 */
let round: Promise<void> | null = null;

export function nextRound(): Promise<void> {
  round ??= new Promise((resolve) => setImmediate(begin, resolve));
  return round;
}

function begin(resolve: () => void): void {
  round = null;
  resolve();
}
