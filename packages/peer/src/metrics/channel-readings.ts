import { ChannelCounters } from '@coterie/kv/parts';
import { sample, type Readings } from './catalog.js';

/** The metrics of a member's hub. @param counters undefined before channels have started */
export function channelReadings({ published, delivered, gaps } = new ChannelCounters()): Readings {
  const byDirection = (field: 'messages' | 'bytes') => [
    sample(published[field], { direction: 'published' }),
    sample(delivered[field], { direction: 'delivered' }),
  ];
  return {
    coterie_channel_messages_total: byDirection('messages'),
    coterie_channel_bytes_total: byDirection('bytes'),
    coterie_channel_gaps_total: [
      sample(gaps.member, { cause: 'member' }),
      sample(gaps.overflow, { cause: 'overflow' }),
    ],
  };
}
