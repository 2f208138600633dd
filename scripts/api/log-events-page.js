/** Renders docs/api/log-events.md from the message templates and from the calls that log them. */
import { SILENCE_CAUSES, TEMPLATES } from '../../dist/lib/util/log-messages.js';
import { findLoggedEvents } from './log-calls.js';
import { formatPage, formatTable } from './markdown.js';

/**
 * The fields with which each template that is a function yields its different messages. The page
 * shows a string as the condition of its message, and omits other values.
 */
const SAMPLES = {
  'leader.lost': [
    { former: 1 },
    ...Object.keys(SILENCE_CAUSES).map((silence) => ({ former: 1, silence })),
    {},
  ],
  'space.full': [{ free: 0, required: 1 }, { free: 1, required: 0 }, { reason: true }],
  'access.keys': [{ added: [], removed: [] }],
  'audit.request': [{}, { client: null }],
  'audit.suppressed': [{}],
  'queue.crash': [{ outcome: 'suspect' }, { outcome: 'dead' }],
  'queue.shutdown': [{}],
};

/** Lists the messages of a template, each with the values of the fields that select it. */
function listVariants(template, conditions = []) {
  if (typeof template === 'string') return [{ conditions, text: template }];
  const { by, otherwise, ...variants } = template;
  const selected = Object.entries(variants).map(([value, text]) => ({
    conditions: [...conditions, value === 'undefined' ? `no \`${by}\`` : `\`${by}=${value}\``],
    text,
  }));
  const rest = selected.length > 0 ? ['otherwise'] : [];
  return [...selected, { conditions: [...conditions, ...rest], text: otherwise }];
}

function listMessages(event) {
  const template = TEMPLATES[event];
  if (typeof template !== 'function') return listVariants(template);
  if (!(event in SAMPLES))
    throw new Error(`the template of ${event} is a function; add it to SAMPLES`);
  const messages = SAMPLES[event].flatMap((fields) => {
    const shown = Object.entries(fields).filter(([, value]) => typeof value === 'string');
    return listVariants(
      template(fields),
      shown.map(([name, value]) => `\`${name}=${value}\``),
    );
  });
  return messages.filter(({ text }, i) => messages.findIndex((it) => it.text === text) === i);
}

function formatMessage({ conditions, text }) {
  const message = text.replace(/\{(\w+)(?::size)?\}/g, '`{$1}`');
  return conditions.length === 0 ? message : `**${conditions.join(', ')}:** ${message}`;
}

function formatEvent(event, logged) {
  if (logged === undefined) {
    throw new Error(
      `no call logs ${event}; remove its template, or give the name a literal type at the call`,
    );
  }
  const messages = listMessages(event).map(formatMessage).join('<br>');
  const others = logged.fields.filter((name) => !new RegExp(`\`\\{?${name}[}=]`).test(messages));
  return [
    `\`${event}\``,
    logged.levels.join(', '),
    messages,
    others.map((name) => `\`${name}\``).join(', '),
  ];
}

export function formatLogEvents() {
  const logged = findLoggedEvents();
  return formatPage(
    'Reference: log events',
    'Each line of the [log](../operating.md#logs) has an `event` and its fields. In a message, `{name}` stands for the field of that name. ' +
      'The wording may change, so match on events and fields in scripts and alerts.',
    formatTable(
      ['Event', 'Level', 'Message', 'Other fields'],
      Object.keys(TEMPLATES)
        .sort()
        .map((event) => formatEvent(event, logged.get(event))),
    ),
  );
}
