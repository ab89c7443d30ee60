/** Wraps a component that is fetched when it is first shown. */
import type { ComponentType } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import { ErrorNotice } from '../design/error-notice.tsx';

type Loaded<P> = { readonly part: ComponentType<P> } | { readonly error: Error } | null;

export function lazy<P extends object>(load: () => Promise<ComponentType<P>>): ComponentType<P> {
  let loaded: ComponentType<P> | null = null;
  return function Lazy(props: P) {
    const [state, setState] = useState<Loaded<P>>(loaded && { part: loaded });
    useLayoutEffect(() => {
      if (loaded !== null) return;
      load().then(
        (part) => {
          loaded = part;
          setState({ part });
        },
        () => setState({ error: new Error('this part of the page could not be loaded; reload the page') }),
      );
    }, []);
    if (state === null) return <p class="waiting">Loading…</p>;
    if ('error' in state) return <ErrorNotice error={state.error} again={() => location.reload()} />;
    return <state.part {...props} />;
  };
}
