/** Recognizes binary files by their first bytes, to help a user who passed one in place of a text file. */
import { latin1Bytes } from './bytes.ts';

export interface Binary {
  readonly what: string;
  readonly nextStep: string;
}

const KINDS: readonly (Binary & { readonly head: readonly number[] })[] = [
  {
    head: [...latin1Bytes('SQLite format 3\0')],
    what: 'a SQLite database',
    nextStep: 'To load it into a volume: tidemark import FILE VOLUME.',
  },
  {
    head: [0x50, 0x4b, 0x03, 0x04],
    what: 'a ZIP archive, such as an Excel (.xlsx) or LibreOffice (.ods) workbook',
    nextStep: 'Save the sheet as CSV UTF-8, or unpack the archive, and use the resulting file.',
  },
  {
    head: [0xd0, 0xcf, 0x11, 0xe0],
    what: 'a workbook or document in an old Office format (.xls)',
    nextStep: 'Save the sheet as CSV UTF-8, and use that file.',
  },
  { head: [0x1f, 0x8b], what: 'compressed by gzip', nextStep: 'Unpack it with gunzip first.' },
  { head: [0x28, 0xb5, 0x2f, 0xfd], what: 'compressed by zstd', nextStep: 'Unpack it with unzstd first.' },
  { head: [0xfd, 0x37, 0x7a, 0x58, 0x5a], what: 'compressed by xz', nextStep: 'Unpack it with unxz first.' },
  { head: [...latin1Bytes('BZh')], what: 'compressed by bzip2', nextStep: 'Unpack it with bunzip2 first.' },
  { head: [...latin1Bytes('PAR1')], what: 'a Parquet file', nextStep: 'Convert it to CSV or JSON first.' },
  {
    head: [...latin1Bytes('%PDF-')],
    what: 'a PDF document',
    nextStep: 'Use the data that the document was created from.',
  },
];

/**
 * Identifies a binary format. Call it only for bytes that are not text, since text may begin the same way.
 */
export function describeBinary(bytes: Uint8Array): Binary | null {
  return KINDS.find(({ head }) => head.every((byte, i) => bytes[i] === byte)) ?? null;
}
