import type { Clock } from '@coterie/raft';

/** The first byte of a piece on a link between members. */
const channelsKind = 5;
/** The classes that own the timers of channels, as a stack trace names them. */
const timerOwners = /\b(ChannelLinks|HandleChannels|PeerChannels)\b/;

/** Observes whether channels cost anything: a piece on a link, or a timer in any process. */
export class Usage {
  hasPiece = false;
  hasTimer = false;

  sent(bytes: Uint8Array): void {
    this.hasPiece ||= bytes[0] === channelsKind;
  }

  watched(clock: Clock): Clock {
    return {
      ...clock,
      setInterval: (fn, ms) => {
        this.hasTimer ||= timerOwners.test(new Error().stack ?? '');
        return clock.setInterval(fn, ms);
      },
    };
  }
}
