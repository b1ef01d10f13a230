// The components that pages are made of.

export { Link } from 'wouter';
export { Button } from './Button';
export { Code, Copy } from './Copy';
export { Confirm, Dialog } from './Dialog';
export { capitalized, Empty, ErrorNotice, Loaded, Notice } from './feedback';
export { Checkbox, Field, SearchField, Segmented, Select, Toolbar } from './forms';
export { Icon, type IconName } from './Icon';
export { Badge, Meter, Stat, Stats, Tag, type Tone } from './indicators';
export { Card, Facts, Page, Tabs } from './Page';
export { ProblemNotices, ProblemTexts, toneOf } from './Problems';
export { ServiceLinks } from './ServiceLinks';
export { type Column, Pager, Table } from './Table';
export { printable, ServiceName, Text } from './Text';
export { Time } from './Time';
export { toast } from './Toasts';
