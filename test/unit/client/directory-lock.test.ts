import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { readEndpoint, writeEndpoint } from '../../../client/local-cluster/keeper-protocol.ts';
import { lockDirectory, ownerOf } from '../../../client/local-cluster/lock.ts';

it("a copied directory has neither the original's owner nor its keeper, and another path to the original has both", () => {
  const folder = mkdtempSync(join(tmpdir(), 'tidemark-test-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const [original, copy, link] = ['original', 'copy', 'link'].map((name) => join(folder, name)) as [
    string,
    string,
    string,
  ];
  mkdirSync(original);
  const { clusterName } = lockDirectory(original, true);
  writeEndpoint(original, { port: 1, token: 't', nodes: [], clusterName });
  cpSync(original, copy, { recursive: true });
  symlinkSync(original, link);
  expect([ownerOf(link)?.clusterName, readEndpoint(link)?.port]).toEqual([clusterName, 1]);
  expect([ownerOf(copy), readEndpoint(copy)]).toEqual([null, null]);
  const lock = lockDirectory(copy, true);
  expect([lock.wasStale, lock.clusterName === clusterName, readEndpoint(copy)]).toEqual([false, false, null]);
});
