// Places the nodes from left to right, callers first, with dagre.

import { Graph, layout } from '@dagrejs/dagre';

export const NODE = { width: 164, height: 48 };
export const LABEL = { width: 120, height: 34 };

export interface Point {
  x: number;
  y: number;
}

export interface Layout {
  width: number;
  height: number;
  /** Their centers, in reading order, which is also the order of the keyboard's focus. */
  nodes: Map<string, Point>;
  /** In the order of the input. */
  edges: { path: string; label: Point }[];
}

/** A curve through the points that is horizontal at each of them. */
function pathThrough(points: Point[]): string {
  const segments = points.map(({ x, y }, index) => {
    const previous = points[index - 1];
    if (!previous) return `M${x},${y}`;
    const middle = (previous.x + x) / 2;
    return `C${middle},${previous.y} ${middle},${y} ${x},${y}`;
  });
  return segments.join('');
}

export function arrange(links: [from: string, to: string][]): Layout {
  const graph = new Graph();
  graph.setGraph({ rankdir: 'LR', nodesep: 14, edgesep: 10, ranksep: 72, marginx: 16, marginy: 16 });
  // Dagre tends to put the last node at the top.
  for (const [from, to] of links.toReversed()) {
    graph.setNode(from, { ...NODE });
    graph.setNode(to, { ...NODE });
    graph.setEdge(from, to, { ...LABEL, labelpos: 'c' });
  }
  layout(graph);
  const edges = links.map(([from, to]) => {
    const { x, y, points } = graph.edge(from, to) as Point & { points: Point[] };
    const [start, end]: [Point, Point] = [graph.node(from), graph.node(to)];
    const label = { x, y };
    if (from === to) {
      const bottom = start.y + NODE.height / 2;
      return { label, path: `M${start.x - 20},${bottom}C${x - 60},${y} ${x + 60},${y} ${start.x + 20},${bottom}` };
    }
    // Edges leave and enter at the sides. One that runs backwards does so lower, apart from the forward ones.
    const direction = Math.sign(end.x - start.x);
    const side = (node: Point, sign: number) => ({
      x: node.x + (sign * direction * NODE.width) / 2,
      y: node.y + (direction < 0 ? 14 : 0),
    });
    // Each inner point has a free lane through a column of labels or nodes.
    const lane = (direction * LABEL.width) / 2;
    const through = points
      .slice(1, -1)
      .flatMap((point) => [-lane, lane].map((dx) => ({ x: point.x + dx, y: point.y })));
    return { label, path: pathThrough([side(start, 1), ...through, side(end, -1)]) };
  });
  const nodes = graph.nodes().map((node): [string, Point] => [node, graph.node(node)]);
  nodes.sort(([, a], [, b]) => a.x - b.x || a.y - b.y);
  const { width = 0, height = 0 } = graph.graph();
  return { width, height, nodes: new Map(nodes), edges };
}
