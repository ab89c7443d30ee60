/**
 * The contents of the simulated database: accounts, registers and lists (the objects of
 * test/checkers/history.ts). A page has four of them, so they spread over pages and protection groups. Page 1
 * has only the database's size, at SQLite's offset, and changes only when the database grows.
 */
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { databasePages, putU32, u32 } from '../../../compute-node/engine/database-file/sqlite-header.ts';
import type { MicroOperation } from '../../checkers/history.ts';

export const ACCOUNTS = ['A0', 'A1', 'A2', 'A3', 'A4'];
export const OPENING_BALANCE = 100;
export const REGISTERS = ['R0', 'R1', 'R2', 'R3', 'R4', 'R5'];
/** Clients keep the average list shorter than this. */
export const LIST_LENGTH = 60;

const SLOTS_PER_PAGE = 4;
const SLOT_BYTES = PAGE_SIZE_BYTES / SLOTS_PER_PAGE;
/** No list may get this long by chance: a client that gets no response cannot know that its append was skipped. */
const LIST_CAPACITY = SLOT_BYTES / 4 - 1;
const FIRST_LIST_SLOT = ACCOUNTS.length + REGISTERS.length;
/** Balances are stored as differences, so that a page of zeros is the initial state. */
const BIAS = 0x8000_0000;
const SIZE_AT = 28;

/** Pages as a transaction sees and changes them. */
export interface Pages {
  /** Returns the page's bytes, or zeros beyond the end. The caller must copy them before changing them. */
  read(page: number): Uint8Array;
  write(page: number, bytes: Uint8Array): void;
}

interface Slot {
  readonly page: number;
  readonly offset: number;
}

/** Returns all keys in slot order. */
export function keysUpTo(lists: number): string[] {
  return [...ACCOUNTS, ...REGISTERS, ...Array.from({ length: lists }, (_, i) => `L${i}`)];
}

export function slotOf(key: string): Slot {
  const number = Number(key.slice(1));
  const index = key.startsWith('A')
    ? number
    : key.startsWith('R')
      ? ACCOUNTS.length + number
      : FIRST_LIST_SLOT + number;
  return { page: 2 + Math.floor(index / SLOTS_PER_PAGE), offset: (index % SLOTS_PER_PAGE) * SLOT_BYTES };
}

export type PlannedOperation =
  | { readonly kind: 'append'; readonly key: string; readonly element: number }
  | { readonly kind: 'remove'; readonly key: string; readonly element: number }
  | { readonly kind: 'write'; readonly key: string; readonly value: number }
  | { readonly kind: 'transfer'; readonly from: string; readonly to: string; readonly amount: number }
  | { readonly kind: 'read-list'; readonly key: string }
  | { readonly kind: 'read-register'; readonly key: string }
  | { readonly kind: 'read-accounts' };

export function isWriting({ kind }: PlannedOperation): boolean {
  return kind === 'append' || kind === 'remove' || kind === 'write' || kind === 'transfer';
}

/** The pages that the operations read or write. */
export function pagesOf(operations: readonly PlannedOperation[]): number[] {
  const pages = new Set<number>();
  for (const operation of operations) {
    switch (operation.kind) {
      case 'transfer':
        pages.add(slotOf(operation.from).page).add(slotOf(operation.to).page);
        break;
      case 'read-accounts':
        for (const account of ACCOUNTS) pages.add(slotOf(account).page);
        break;
      default:
        pages.add(slotOf(operation.key).page);
    }
  }
  return [...pages];
}

/** Performs the operations in order, and calls `did` with each result. Skips an append to a full list. */
export function perform(
  operations: readonly PlannedOperation[],
  pages: Pages,
  did: (operation: MicroOperation) => void,
): void {
  const own = new Map<number, Uint8Array>();
  const look = (page: number): Uint8Array => own.get(page) ?? pages.read(page);
  const change = (page: number): Uint8Array => {
    let bytes = own.get(page);
    if (bytes === undefined) {
      bytes = pages.read(page).slice();
      own.set(page, bytes);
    }
    return bytes;
  };
  for (const operation of operations) {
    switch (operation.kind) {
      case 'append': {
        const { page, offset } = slotOf(operation.key);
        const bytes = change(page);
        const count = u32(bytes, offset);
        if (count >= LIST_CAPACITY) break;
        putU32(bytes, offset + 4 * (count + 1), operation.element);
        putU32(bytes, offset, count + 1);
        did(operation);
        break;
      }
      case 'remove': {
        const { page, offset } = slotOf(operation.key);
        const bytes = change(page);
        const kept = listAt(bytes, offset).filter((element) => element !== operation.element);
        for (const [i, value] of [kept.length, ...kept].entries()) putU32(bytes, offset + 4 * i, value);
        break;
      }
      case 'write': {
        const { page, offset } = slotOf(operation.key);
        putU32(change(page), offset, operation.value);
        did(operation);
        break;
      }
      case 'transfer': {
        if (operation.from === operation.to) break;
        addTo(change(slotOf(operation.from).page), slotOf(operation.from).offset, -operation.amount);
        addTo(change(slotOf(operation.to).page), slotOf(operation.to).offset, operation.amount);
        did(operation);
        break;
      }
      case 'read-list': {
        const { page, offset } = slotOf(operation.key);
        did({ kind: 'read-list', key: operation.key, elements: listAt(look(page), offset) });
        break;
      }
      case 'read-register': {
        const { page, offset } = slotOf(operation.key);
        const value = u32(look(page), offset);
        did({ kind: 'read-register', key: operation.key, value: value === 0 ? null : value });
        break;
      }
      default: {
        const balances: Record<string, number> = {};
        for (const account of ACCOUNTS) {
          const { page, offset } = slotOf(account);
          balances[account] = OPENING_BALANCE + differenceAt(look(page), offset);
        }
        did({ kind: 'read-accounts', balances });
      }
    }
  }
  if (own.size === 0) return;
  const size = Math.max(databasePages(look(1)), ...own.keys());
  // Write the size whether or not it changed, as SQLite does.
  putU32(change(1), SIZE_AT, size);
  for (const [page, bytes] of [...own].sort(([a], [b]) => a - b)) pages.write(page, bytes);
}

function listAt(bytes: Uint8Array, offset: number): number[] {
  return Array.from({ length: u32(bytes, offset) }, (_, i) => u32(bytes, offset + 4 * (i + 1)));
}

function differenceAt(bytes: Uint8Array, offset: number): number {
  const stored = u32(bytes, offset);
  return stored === 0 ? 0 : stored - BIAS;
}

function addTo(bytes: Uint8Array, offset: number, amount: number): void {
  putU32(bytes, offset, BIAS + differenceAt(bytes, offset) + amount);
}
