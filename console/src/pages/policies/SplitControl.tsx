// Sliders for the weights in the editor's text.

import { useId, useState } from 'react';
import { percent } from '../../lib/format';
import { Button, Card, Field, Text } from '../../ui';
import { type Outline, type Split, shareOf, type Target, withShare } from './splits';
import { withCanary } from './templates';

interface Props {
  text: string;
  outline: Outline | undefined;
  onChange: (text: string) => void;
  denied: string | false;
}

export function SplitControl({ text, outline, onChange, denied }: Props) {
  return (
    <Card title="Split">
      <div className="stack">
        {outline?.splits.map((split, place) => (
          <fieldset key={place} className="policies-split" disabled={Boolean(denied)}>
            <legend>
              Route <Text mono>{split.route}</Text>
            </legend>
            {split.targets.map((target, index) => (
              <Slider
                key={index}
                split={split}
                target={target}
                onChange={(share) => onChange(withShare(text, split, target, share))}
              />
            ))}
          </fieldset>
        ))}
        {outline?.acceptsCanary && !denied ? (
          <NewCanary onAdd={(stable, canary) => onChange(withCanary(text, stable, canary))} />
        ) : (
          !outline?.splits.length && (
            <p className="muted">
              {outline ? 'No route lists several targets with weights.' : 'The sliders return when the text is YAML.'}
            </p>
          )
        )}
      </div>
    </Card>
  );
}

function Slider({ split, target, onChange }: { split: Split; target: Target; onChange: (percent: number) => void }) {
  const id = useId();
  const share = shareOf(split, target);
  return (
    <div className="policies-target">
      <label htmlFor={id}>
        <Text truncate>{target.subset}</Text>
      </label>
      <input
        id={id}
        type="range"
        min={0}
        max={100}
        value={Math.round(share * 100)}
        aria-valuetext={percent(share)}
        onChange={(event) => onChange(event.target.valueAsNumber)}
      />
      <span className="num">{percent(share)}</span>
    </div>
  );
}

function NewCanary({ onAdd }: { onAdd: (stable: string, canary: string) => void }) {
  const [stable, setStable] = useState('');
  const [canary, setCanary] = useState('');
  return (
    <form
      className="stack"
      onSubmit={(event) => {
        event.preventDefault();
        onAdd(stable.trim(), canary.trim());
      }}
    >
      <p className="muted">Divide the calls between two versions of the service's instances.</p>
      <div className="policies-fields">
        <Field label="Stable version">
          <input required placeholder="1.4" value={stable} onChange={(event) => setStable(event.target.value)} />
        </Field>
        <Field label="Canary version">
          <input required placeholder="1.5" value={canary} onChange={(event) => setCanary(event.target.value)} />
        </Field>
      </div>
      <div>
        <Button type="submit" icon="plus">
          Add a split
        </Button>
      </div>
    </form>
  );
}
