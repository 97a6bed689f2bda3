//! Blocking channels between workers. They behave like those of [`std::sync::mpsc`], except that
//! the workers of a pool can share a receiver.

use super::signal::Signal;
use parking_lot::Mutex;
use std::{
    fmt,
    sync::{Arc, mpsc},
    time::Duration,
};

pub use mpsc::{RecvError, RecvTimeoutError, SendError, TryRecvError, TrySendError};

/// A channel with room for `capacity` messages, and at least for one.
pub fn bounded<T>(capacity: usize) -> (Sender<T>, Receiver<T>) {
    let (sender, receiver) = mpsc::sync_channel(capacity.max(1));
    pair(Flavor::Bounded(sender), receiver)
}

/// A channel for messages whose number the senders limit.
pub fn unbounded<T>() -> (Sender<T>, Receiver<T>) {
    let (sender, receiver) = mpsc::channel();
    pair(Flavor::Unbounded(sender), receiver)
}

fn pair<T>(flavor: Flavor<T>, receiver: mpsc::Receiver<T>) -> (Sender<T>, Receiver<T>) {
    let (shared, signal) = (Arc::new(Mutex::new(receiver)), Signal::new());
    (Sender { flavor, signal: signal.clone() }, Receiver { shared, signal })
}

/// The sending end.
pub struct Sender<T> {
    flavor: Flavor<T>,
    signal: Option<Signal>,
}

enum Flavor<T> {
    Bounded(mpsc::SyncSender<T>),
    Unbounded(mpsc::Sender<T>),
}

impl<T> Sender<T> {
    /// Sends without waiting.
    pub fn try_send(&self, message: T) -> Result<(), TrySendError<T>> {
        match &self.flavor {
            Flavor::Bounded(sender) => sender.try_send(message)?,
            Flavor::Unbounded(sender) => sender.send(message)?,
        }
        self.signal.iter().for_each(Signal::notify);
        Ok(())
    }

    /// Waits for room, and sends.
    pub fn send(&self, message: T) -> Result<(), SendError<T>> {
        let signal = match (&self.signal, &self.flavor) {
            (Some(signal), _) => signal,
            (None, Flavor::Bounded(sender)) => return sender.send(message),
            (None, Flavor::Unbounded(sender)) => return sender.send(message),
        };
        let mut unsent = Some(message);
        signal.wait(None, || {
            let Err(error) = self.try_send(unsent.take()?) else { return Some(()) };
            let is_closed = matches!(error, TrySendError::Disconnected(_));
            let (TrySendError::Full(message) | TrySendError::Disconnected(message)) = error;
            unsent = Some(message);
            is_closed.then_some(())
        });
        unsent.map_or(Ok(()), |message| Err(SendError(message)))
    }
}

/// The receiving end. As an iterator it ends when all senders are dropped.
///
/// Clones take turns: while one waits, calls on the others block.
pub struct Receiver<T> {
    shared: Arc<Mutex<mpsc::Receiver<T>>>,
    signal: Option<Signal>,
}

impl<T> Receiver<T> {
    /// Receives without waiting.
    pub fn try_recv(&self) -> Result<T, TryRecvError> {
        self.shared.lock().try_recv().inspect(|_| self.signal.iter().for_each(Signal::notify))
    }

    /// Waits for a message.
    pub fn recv(&self) -> Result<T, RecvError> {
        let Some(signal) = &self.signal else { return self.shared.lock().recv() };
        signal.wait(None, || self.poll()).flatten().ok_or(RecvError)
    }

    /// Waits for a message, for a limited time.
    pub fn recv_timeout(&self, timeout: Duration) -> Result<T, RecvTimeoutError> {
        let Some(signal) = &self.signal else { return self.shared.lock().recv_timeout(timeout) };
        let ready = signal.wait(Some(timeout), || self.poll()).ok_or(RecvTimeoutError::Timeout)?;
        ready.ok_or(RecvTimeoutError::Disconnected)
    }

    fn poll(&self) -> Option<Option<T>> {
        Some(self.try_recv()).filter(|it| !matches!(it, Err(TryRecvError::Empty))).map(Result::ok)
    }
}

impl<T> Iterator for Receiver<T> {
    type Item = T;

    fn next(&mut self) -> Option<T> {
        self.recv().ok()
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        let flavor = match &self.flavor {
            Flavor::Bounded(sender) => Flavor::Bounded(sender.clone()),
            Flavor::Unbounded(sender) => Flavor::Unbounded(sender.clone()),
        };
        Self { flavor, signal: self.signal.clone() }
    }
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared), signal: self.signal.clone() }
    }
}

impl<T> fmt::Debug for Sender<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Sender")
    }
}
