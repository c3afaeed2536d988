// Types that most pages use. They are global, because the pages are served as they are, with their comments.

type View = import('../vendor/preact.js').View;
type Resource<T> = import('./resource.js').Resource<T>;
type Column<T> = import('../parts/table.js').Column<T>;
type FieldEvent = import('../parts/controls.js').FieldEvent;
