// The Schedules page: all scheduled jobs, or one.

import { useParam } from '../../lib/url';
import { JobList } from './JobList';
import { JobPage } from './JobPage';

export default function Schedules() {
  const [name] = useParam('name');
  return name ? <JobPage key={name} name={name} /> : <JobList />;
}
