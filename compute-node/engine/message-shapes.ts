/**
 * The objects that every statement sends between threads, as their fields in order. Both sides know them, so no
 * message has to spell them out. Any other object brings the names of its fields along: slower, and as right.
 */
const STEP_END = 'kind step affectedRows lastInsertRowid rowsRead rowsWritten durationMs';

export const MESSAGE_SHAPES: readonly string[] = [
  'kind',
  'kind connection',
  // Programs.
  'kind connection run source',
  'kind steps',
  'statement condition',
  'sql args namedArgs wantRows',
  'name value',
  'kind step',
  'kind cond',
  'kind conds',
  // What comes of them.
  'kind connection run cpl changes inLine',
  'kind connection run events lsn seenLsn needsConfirmation bytes hasUnpackableValue done',
  'kind step columns',
  'name declaredType',
  'kind rows',
  STEP_END,
  `${STEP_END} use`,
  `${STEP_END} commitLsn`,
  `${STEP_END} commitLsn use`,
  'pagesRead pagesFetched storageMs lockMs unwritableMs',
  'isAutocommit holdsWriterLock hasState error description changeset',
];
