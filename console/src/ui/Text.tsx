// Text that somebody else has chosen: names, metadata, values.

import { Link } from 'wouter';

/** Characters that are invisible, break a line, or reorder the text around them. */
const HIDDEN = /([\p{Cc}\p{Bidi_Control}\u200b\u2028\u2029\ufeff])/gu;
const SHORT: Record<string, string> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' };

const escaped = (character: string) => SHORT[character] ?? `\\u{${character.charCodeAt(0).toString(16)}}`;

/** The text with its hidden characters spelled out, as the CLI prints it. */
export function printable(text: string): string {
  return text.replace(HIDDEN, escaped);
}

/** The text with its hidden characters, except those in `kept`, spelled out and marked. */
export function marked(text: string, kept = '') {
  return text.split(HIDDEN).map((part, index) =>
    index % 2 === 0 || kept.includes(part) ? (
      part
    ) : (
      <span key={index} className="escape">
        {escaped(part)}
      </span>
    ),
  );
}

interface Props {
  children: string | null | undefined;
  mono?: boolean;
  /** One line, with the whole text in a tooltip. */
  truncate?: boolean;
}

export function Text({ children, mono, truncate }: Props) {
  const text = children ?? '';
  const className = ['text', mono && 'mono', truncate && 'truncate'].filter(Boolean).join(' ');
  return (
    <bdi className={className} title={truncate ? printable(text) : undefined}>
      {marked(text)}
    </bdi>
  );
}

export function ServiceName({ namespace, name, href }: { namespace: string; name: string; href?: string }) {
  const text = (
    <>
      <span className="namespace">
        <Text>{namespace}</Text>/
      </span>
      <Text>{name}</Text>
    </>
  );
  return href ? (
    <Link href={href} className="service-name">
      {text}
    </Link>
  ) : (
    <span className="service-name">{text}</span>
  );
}
