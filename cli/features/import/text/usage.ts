/** The usage line of `.import`. It is separate, so that the shell's help needs no other code of the import. */
export const IMPORT_USAGE =
  '.import FILE TABLE [--csv|--tsv|--json] [--separator TEXT] [--header|--no-header] [--skip LINES] [--skip-unknown] [--skip-rows KINDS] [--keep-rows KINDS] [--numbers|--no-numbers] [--text COLUMNS] [--null WORDS] [--decimal ,|.] [--blobs COLUMNS|--no-blobs] [--apostrophes remove|keep] [--encoding NAME] [--resume|--restart]';
