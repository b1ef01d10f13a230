// The problems that the server has found in a service or a job. The console judges nothing itself.

import { type Schema, withoutFlags } from '../api/client';
import { capitalized, Notice } from './feedback';
import { Icon } from './Icon';
import { Text } from './Text';

type Problem = Schema<'ServiceProblem'>;

export const toneOf = ({ outage }: Pick<Problem, 'outage'>) => (outage ? 'bad' : 'warn');

/** For a row of a list. */
export function ProblemTexts({ problems }: { problems: Problem[] }) {
  return problems.map((problem) => (
    <div key={problem.code} className="problem-text small">
      <span className={`tone-${toneOf(problem)}`}>
        <Icon name={toneOf(problem)} />
      </span>
      <Text>{capitalized(problem.text)}</Text>
    </div>
  ));
}

/** For the top of a page, each with its next step. */
export function ProblemNotices({ problems }: { problems: Problem[] }) {
  return problems.map((problem) => (
    <Notice key={problem.code} tone={toneOf(problem)} title={<Text>{capitalized(problem.text)}</Text>}>
      {capitalized(withoutFlags(problem.advice))}.
    </Notice>
  ));
}
