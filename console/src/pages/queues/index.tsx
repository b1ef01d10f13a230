// The Queues page: all work queues, or one.

import { useParam } from '../../lib/url';
import { QueueList } from './QueueList';
import { QueuePage } from './QueuePage';

export default function Queues() {
  const [name] = useParam('name');
  return name ? <QueuePage key={name} name={name} /> : <QueueList />;
}
