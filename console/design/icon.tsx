/** Icons on a 16 × 16 grid, drawn in the current text colour. */
const PATHS = {
  tide: 'M1.5 6c1.6-1.7 3.2-1.7 4.8 0s3.2 1.7 4.8 0 2.4-1.5 3.4-.7M1.5 10.500c1.6-1.7 3.2-1.7 4.8 0s3.2 1.7 4.8 0 2.4-1.5 3.4-.7',
  search: 'M7 2.500a4.5 4.5 0 1 1 0 9 4.5 4.5 0 0 1 0-9ZM10.5 10.500l3.5 3.5',
  down: 'M4 6l4 4 4-4',
  close: 'M4 4l8 8M12 4l-8 8',
  copy: 'M5.5 5.500h8v8h-8zM10.5 5.500v-3h-8v8h3',
  clock: 'M8 2a6 6 0 1 1 0 12A6 6 0 0 1 8 2ZM8 4.8V8l2.2 1.6',
  plus: 'M8 3v10M3 8h10',
  minus: 'M3 8h10',
  up: 'M8 13V3.500M4 7l4-4 4 4',
  fall: 'M8 3v9.500M4 9l4 4 4-4',
  right: 'M3 8h9.500M9 4l4 4-4 4',
  upload: 'M8 10.500V2.500M5 5.500l3-3 3 3M2.500 10.500v3h11v-3',
  download: 'M8 2.500v8M5 7.500l3 3 3-3M2.500 10.500v3h11v-3',
  filter: 'M2.5 4h11M4.5 8h7M6.5 12h3',
  again: 'M13 8a5 5 0 1 1-1.5-3.600M13 2.500v2.700h-2.700',
  play: 'M5 3.200v9.600L12.5 8z',
  stop: 'M4.5 4.500h7v7h-7z',
  leave: 'M6.500 2.500h-4v11h4M6 8h7.500M10.500 5l3 3-3 3',
  branch: 'M4.5 2.500v11M4.5 8.500c4 0 6.5-1 6.5-4.500M9 5.500l2-2.5 2 2.5',
} as const;

type IconName = keyof typeof PATHS;

export function Icon({ name }: { readonly name: IconName }) {
  return (
    <svg width="16" height="16" viewBox="0 0 16 16" fill="none" aria-hidden="true" focusable="false">
      <path
        d={PATHS[name]}
        stroke="currentColor"
        stroke-width="1.5"
        stroke-linecap="round"
        stroke-linejoin="round"
      />
    </svg>
  );
}
