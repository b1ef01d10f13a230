// Draws the graph. Nodes are HTML over the SVG edges, so that they are ordinary links and buttons.

import { type CSSProperties, type RefObject, useEffect, useMemo, useRef, useState } from 'react';
import { overload, refusals, unsuccessful, unsuccessfulRatio } from '../../lib/calls';
import { compact, plural, rate } from '../../lib/format';
import { isFailing, isRefused } from '../../lib/health';
import { splitName } from '../../lib/names';
import { remoteShare } from '../../lib/regions';
import { Link } from '../../ui';
import { type Edge, type Graph, isService, labelOf, MAX_EXPANDED, type View } from './edges';
import { arrange, LABEL, NODE, type Point } from './layout';

interface Props {
  graph: Graph;
  view: View;
  linkTo: (node: string) => string;
  onToggle: (node: string) => void;
}

/** A wider diagram scrolls, so that its text stays readable. */
const MIN_ZOOM = 0.8;
const TONES = ['idle', 'normal', 'warn', 'bad'] as const;

function toneOf(edge: Edge): (typeof TONES)[number] {
  if (isFailing(edge)) return 'bad';
  if (isRefused(edge)) return 'warn';
  return edge.calls > 0 ? 'normal' : 'idle';
}

const box = ({ x, y }: Point, { width, height }: typeof NODE): CSSProperties => ({
  left: x - width / 2,
  top: y - height / 2,
  width,
  height,
});

/** The service with the most unsuccessful and refused calls, or else with the most calls. */
function mostNotable(edges: Edge[]): string {
  const bad = (edge: Edge) => (unsuccessfulRatio(edge) ?? 0) * edge.calls + edge.refused;
  return edges.toSorted((a, b) => bad(b) - bad(a) || b.calls - a.calls)[0]?.service ?? '';
}

function useWidth(element: RefObject<HTMLElement | null>): number {
  const [width, setWidth] = useState(innerWidth);
  useEffect(() => {
    const observer = new ResizeObserver(([entry]) => entry && setWidth(Math.floor(entry.contentRect.width)));
    if (element.current) observer.observe(element.current);
    return () => observer.disconnect();
  }, [element]);
  return width;
}

export default function Diagram({ graph, view, linkTo, onToggle }: Props) {
  // The layout depends only on which edges there are, so new figures move nothing.
  const links = JSON.stringify(graph.edges.map(({ from, service }) => [from, service]));
  const layout = useMemo(() => arrange(JSON.parse(links)), [links]);
  const frame = useRef<HTMLElement>(null);
  const fit = useWidth(frame) / layout.width;
  const zoom = Math.max(MIN_ZOOM, Math.min(1, fit));
  const [start] = useState(() => view.center || mostNotable(graph.edges));
  const subject = view.expanded.findLast((node) => graph.omitted[node] !== undefined) ?? start;
  // Scrolls when the user expands a node, and never on a refresh.
  useEffect(() => {
    const outer = frame.current?.getBoundingClientRect();
    const inner = frame.current?.querySelector(`[title="${CSS.escape(subject)}"]`)?.getBoundingClientRect();
    if (!outer || !inner) return;
    frame.current?.scrollBy(
      (inner.left + inner.right - outer.left - outer.right) / 2,
      (inner.top + inner.bottom - outer.top - outer.bottom) / 2,
    );
  }, [subject]);
  const busiest = Math.max(...graph.edges.map((edge) => edge.rate), Number.MIN_VALUE);
  const { width, height } = layout;
  return (
    <>
      <section ref={frame} className="graph-frame" aria-label="Diagram">
        <div className="graph-canvas" style={{ width, height, zoom }}>
          <svg width={width} height={height} aria-hidden="true">
            {TONES.map((tone) => (
              <marker
                key={tone}
                id={`graph-${tone}`}
                className={`graph-${tone}`}
                markerUnits="userSpaceOnUse"
                markerWidth="10"
                markerHeight="10"
                refX="9"
                refY="5"
                orient="auto"
              >
                <path d="M0,0L10,5L0,10z" />
              </marker>
            ))}
            {graph.edges.map((edge, index) => (
              <path
                key={edge.id}
                className={`graph-edge graph-${toneOf(edge)}`}
                d={layout.edges[index]?.path}
                strokeWidth={1 + 2 * Math.sqrt(edge.rate / busiest)}
                markerEnd={`url(#graph-${toneOf(edge)})`}
              />
            ))}
          </svg>
          {graph.edges.map((edge, index) => (
            <EdgeLabel key={edge.id} edge={edge} at={layout.edges[index]?.label} />
          ))}
          {[...layout.nodes].map(([node, at]) => (
            <div
              key={node}
              className={graph.problems.has(node) ? 'graph-node graph-troubled' : 'graph-node'}
              style={box(at, NODE)}
              aria-current={node === view.center || undefined}
              title={labelOf(node)}
            >
              {isService(node) ? (
                <ServiceNode node={node} {...{ graph, view, linkTo, onToggle }} />
              ) : (
                <span className="graph-name muted">{labelOf(node)}</span>
              )}
            </div>
          ))}
        </div>
      </section>
      {fit < MIN_ZOOM && <p className="graph-hint muted small">Scroll sideways to see the rest.</p>}
    </>
  );
}

/** The table has the same figures, so screen readers skip these. */
function EdgeLabel({ edge, at }: { edge: Edge; at: Point | undefined }) {
  const [overloaded, refused] = [overload(edge), refusals(edge)];
  return (
    at && (
      <div className="graph-label" style={box(at, LABEL)} aria-hidden="true">
        {edge.calls + edge.refused === 0 && <span className="muted">no calls</span>}
        {edge.calls > 0 && <span>{rate(edge.rate)}</span>}
        {!!unsuccessfulRatio(edge) && (
          <span className={isFailing(edge) ? 'tone-bad' : 'muted'}>{unsuccessful(edge)} unsuccessful</span>
        )}
        {overloaded && <span className={isRefused(edge) ? 'tone-warn' : 'muted'}>{overloaded} overloaded</span>}
        {refused && <span className={isRefused(edge) ? 'tone-warn' : 'muted'}>{refused} refused</span>}
      </div>
    )
  );
}

function ServiceNode({ node, graph, view, linkTo, onToggle }: Props & { node: string }) {
  const [namespace, name] = splitName(node);
  const isExpanded = view.expanded.includes(node);
  const isFull = !isExpanded && view.expanded.length >= MAX_EXPANDED;
  const problems = graph.problems.get(node);
  const omitted = graph.omitted[node] ?? 0;
  const remote = graph.remote.get(node);
  return (
    <>
      <Link className="graph-name" href={linkTo(node)}>
        <strong>{name}</strong>{' '}
        <span className="muted small">
          {problems && <span className="tone-bad">{plural(problems.length, 'problem')} · </span>}
          {remote && `${remoteShare(remote)} remote · `}
          {omitted > 0 && `${compact(omitted)} hidden · `}
          {namespace}
        </span>
      </Link>
      {view.center && node !== view.center && (
        <button
          type="button"
          aria-label={`Neighbours of ${node}`}
          aria-expanded={isExpanded}
          disabled={isFull}
          title={isFull ? `At most ${MAX_EXPANDED} services can be expanded` : 'Show or hide its neighbours'}
          onClick={() => onToggle(node)}
        >
          {isExpanded ? '−' : '+'}
        </button>
      )}
    </>
  );
}
