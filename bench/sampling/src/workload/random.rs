//! The distributions of the workload.

use fastrand::Rng;

pub trait Distributions {
    fn chance(&mut self, probability: f64) -> bool;
    fn between(&mut self, low: f64, high: f64) -> f64;
    fn log_uniform(&mut self, low: f64, high: f64) -> f64;
    /// With mean 1.
    fn exponential(&mut self) -> f64;
    /// With mean 0 and variance 1.
    fn normal(&mut self) -> f64;
}

impl Distributions for Rng {
    fn chance(&mut self, probability: f64) -> bool {
        self.f64() < probability
    }

    fn between(&mut self, low: f64, high: f64) -> f64 {
        low + (high - low) * self.f64()
    }

    fn log_uniform(&mut self, low: f64, high: f64) -> f64 {
        self.between(low.ln(), high.ln()).exp()
    }

    fn exponential(&mut self) -> f64 {
        -(1.0 - self.f64()).ln()
    }

    fn normal(&mut self) -> f64 {
        (2.0 * self.exponential()).sqrt() * f64::from((std::f32::consts::TAU * self.f32()).cos())
    }
}
