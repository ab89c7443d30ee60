/** A merge's changeset. As it grows, its parts move to a scratch file of the SQL thread that will apply it. */
import { MIB } from '../../../../src/base/limits.ts';
import type {
  ChangesetOutcome,
  ChangesetPart,
  ConflictPolicy,
  MergeConnection,
} from '../../../engine/api.ts';
import { ChangesetWriter } from '../changeset.ts';

const PART_BYTES = 4 * MIB;
let lastId = 0;

export class MergeChangeset {
  readonly writer = new ChangesetWriter();
  readonly #connection: MergeConnection;
  readonly #id = ++lastId;
  #stagedBytes = 0;

  constructor(connection: MergeConnection) {
    this.#connection = connection;
  }

  get isEmpty(): boolean {
    return this.#stagedBytes + this.writer.sizeBytes === 0;
  }

  /** True if the caller should `stage` before it adds more. */
  get isFull(): boolean {
    return this.writer.sizeBytes >= PART_BYTES;
  }

  stage(): Promise<void> {
    return this.#connection.stageChangeset(this.#nextPart());
  }

  /** Applies the whole changeset. It can be called only once. */
  apply(policy: ConflictPolicy): Promise<ChangesetOutcome> {
    return this.#connection.applyChangeset(this.#nextPart(), policy);
  }

  #nextPart(): ChangesetPart {
    const part = { id: this.#id, offset: this.#stagedBytes, bytes: this.writer.take() };
    this.#stagedBytes += part.bytes.length;
    return part;
  }
}
