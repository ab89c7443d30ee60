/** Shows one value in a grid. Values are always rendered as text, never as markup. */
import { isVectorType } from '../../cli/features/import/text/blobs.ts';
import { bytesText, type Cell, partsOf } from './cell.ts';

/** A column cannot show more characters than this. */
const SHOWN_CHARACTERS = 160;

/** `type` is the declared type of the cell's column. */
export function CellView({ cell, type = '' }: { readonly cell: Cell; readonly type?: string | undefined }) {
  switch (cell.type) {
    case 'null':
      return <i class="word">NULL</i>;
    case 'default':
      return <i class="word">default</i>;
    case 'blob':
      return <i class="word">{isVectorType(type) ? 'vector' : bytesText(cell.sizeBytes)}</i>;
    case 'integer':
    case 'float':
      return cell.text;
    case 'text':
      if (cell.text === '') return <i class="word">empty</i>;
      return (
        <>
          {partsOf(cell.text.slice(0, SHOWN_CHARACTERS)).map(({ text, isMark }, i) =>
            isMark ? (
              <i key={i} class="sign">
                {text}
              </i>
            ) : (
              text
            ),
          )}
          {(cell.isCut || cell.text.length > SHOWN_CHARACTERS) && '…'}
        </>
      );
  }
}
