// Keeps a page that fails from taking the navigation with it.

import { Component, type ReactNode } from 'react';
import { Button, Card, Code, Empty, Page } from '../ui';

/** Browsers word it differently, and have no error type for it. */
const FAILED_IMPORT = /dynamically imported module|module script/i;

interface Props {
  /** The error is cleared when this changes. */
  address: string;
  children: ReactNode;
}

export class Boundary extends Component<Props, { error?: unknown }> {
  override state: { error?: unknown } = {};

  static getDerivedStateFromError(error: unknown) {
    return { error };
  }

  override componentDidUpdate(previous: Props) {
    if (this.state.error && previous.address !== this.props.address) this.setState({ error: undefined });
  }

  override render() {
    const { error } = this.state;
    if (!error) return this.props.children;
    const reload = (
      <Button variant="primary" onClick={() => location.reload()}>
        Reload
      </Button>
    );
    return (
      <Page title="This page cannot be shown">
        <Card>
          {FAILED_IMPORT.test(String(error)) ? (
            <Empty icon="download" title="A part of the console did not load" action={reload}>
              The server has been upgraded since you opened the console, or it was unreachable.
            </Empty>
          ) : (
            <>
              <Empty icon="warn" title="The console has a bug" action={reload}>
                Please report it with this page's address and the text below.
              </Empty>
              <Code copy>{`${error}\n${error instanceof Error ? error.stack : ''}`}</Code>
            </>
          )}
        </Card>
      </Page>
    );
  }
}
