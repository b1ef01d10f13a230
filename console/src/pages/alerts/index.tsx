// The alerts that are firing, the silences and the history, each under a tab.

import { useState } from 'react';
import { useCan } from '../../api';
import { useParam } from '../../lib/url';
import { Button, Card, Page, Tabs, Toolbar } from '../../ui';
import { NamespaceFilter } from '../policies/NamespaceFilter';
import { Firing, History, Silences } from './lists';
import type { SilenceTarget } from './model';
import { SilenceDialog } from './SilenceDialog';

const TABS = [
  { id: 'firing', label: 'Firing' },
  { id: 'silences', label: 'Silences' },
  { id: 'history', label: 'History' },
];

export default function Alerts() {
  const can = useCan();
  const [given] = useParam('tab');
  const tab = TABS.some(({ id }) => id === given) ? given : 'firing';
  const [namespace] = useParam('namespace', '*');
  const [target, setTarget] = useState<SilenceTarget>();
  const blank = { namespace: namespace === '*' ? 'default' : namespace, service: null, alert: null };
  return (
    <Page
      title="Alerts"
      actions={
        <Button
          icon="plus"
          denied={!can.anyService('operate') && 'Needs the operate right on a service'}
          onClick={() => setTarget(blank)}
        >
          New silence
        </Button>
      }
    >
      <Tabs label="Lists" tabs={TABS} value={tab} />
      <Card flush>
        <Toolbar>
          <NamespaceFilter />
        </Toolbar>
        {tab === 'firing' && <Firing namespace={namespace} silence={setTarget} />}
        {tab === 'silences' && <Silences namespace={namespace} />}
        {tab === 'history' && <History namespace={namespace} />}
      </Card>
      {target && <SilenceDialog target={target} onClose={() => setTarget(undefined)} />}
    </Page>
  );
}
