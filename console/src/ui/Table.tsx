// A table of one page of rows, and the buttons that lead to the other pages.

import type { Key, ReactNode } from 'react';
import { count } from '../lib/format';
import type { Cursor } from '../lib/url';
import { Button } from './Button';
import { Icon } from './Icon';

export interface Column<Row> {
  header: string;
  cell: (row: Row) => ReactNode;
  align?: 'right';
  /** Shown only on a wide screen. */
  wide?: boolean;
  /** The header is only for screen readers. */
  hideHeader?: boolean;
  /** The value that `onSort` gets. */
  sort?: string;
}

interface TableProps<Row> {
  label: string;
  rows: readonly Row[];
  rowKey: (row: Row, index: number) => Key;
  /** A column that is false is left out. */
  columns: readonly (Column<Row> | false)[];
  empty?: ReactNode;
  selected?: (row: Row) => boolean;
  sort?: string;
  onSort?: (sort: string) => void;
}

export function Table<Row>({ label, rows, rowKey, columns, empty, selected, sort, onSort }: TableProps<Row>) {
  if (rows.length === 0 && empty) return empty;
  const shown = columns.filter((column) => column !== false);
  const classes = ({ align, wide }: Column<Row>) => [align && 'num', wide && 'wide-only'].filter(Boolean).join(' ');

  function header({ header, hideHeader, sort: by }: Column<Row>) {
    if (!by || !onSort) return hideHeader ? <span className="sr-only">{header}</span> : header;
    return (
      <button type="button" aria-pressed={by === sort} onClick={() => onSort(by)}>
        {header}
        <Icon name="down" />
      </button>
    );
  }

  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll a wide table
    <div className="table" tabIndex={0}>
      <table aria-label={label}>
        <thead>
          <tr>
            {shown.map((column) => (
              <th key={column.header} scope="col" className={classes(column)}>
                {header(column)}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row, index) => (
            <tr key={rowKey(row, index)} aria-current={selected?.(row) || undefined}>
              {shown.map((column) => (
                <td key={column.header} className={classes(column)}>
                  {column.cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

interface PagerProps {
  cursor: Cursor;
  next: string | number | null | undefined;
  shown?: number;
  total?: number | null;
}

/** Nothing if all rows fit on one page. */
export function Pager({ cursor, next, shown, total }: PagerProps) {
  if (!cursor.after && !next) return null;
  return (
    <div className="pager">
      <span className="small muted">
        {shown !== undefined && `Showing ${count(shown)}${typeof total === 'number' ? ` of ${count(total)}` : ''}`}
      </span>
      <div className="row">
        <Button small icon="left" disabled={!cursor.after} onClick={cursor.back}>
          {cursor.after && !cursor.hasPrevious ? 'First' : 'Previous'}
        </Button>
        <Button small disabled={!next} onClick={() => String(next) !== cursor.after && cursor.forward(String(next))}>
          Next
          <Icon name="right" />
        </Button>
      </div>
    </div>
  );
}
